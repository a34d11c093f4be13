image: quay.io/prometheus/prometheus:v3

# How often targets are scraped and rules are evaluated.
interval: 30s

# More files of rules, by name.
rules: {}

# Checks after each change that Prometheus has found Alertmanager.
check:
  image: docker.io/library/busybox:1.36
