# Backs up the CA with certificate $2 and key $3 as $1/old.crt and $1/old.key. Only root can read them.
umask 077
mkdir -p -- "$1" && put "$3" "$1/old.key" && put "$2" "$1/old.crt"
