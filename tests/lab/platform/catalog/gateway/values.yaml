image: quay.io/traefik/traefik:v3.7
level: ERROR
