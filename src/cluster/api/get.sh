# Prints the answer of the API for the path $1.
api_get /etc/kubernetes/admin.conf 20 "$1"
