# Installs the blob $1, which must have the sha256 $2, at the path $3 with the mode $4.
check "$1" "$2"
mkdir -p -- "$(dirname -- "$3")" && put "$1" "$3" "$4" && trust "$3"
