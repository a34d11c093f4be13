# Installs the file $1 as the key $2 of the CA.
umask 077
put "$1" "$2"
