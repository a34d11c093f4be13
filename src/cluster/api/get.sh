# Prints the answer of the API for the path $1.
export PATH=$PATH:/usr/local/bin
api_get /etc/kubernetes/admin.conf 20 "$1"
