# Replaces the object at the path $1 by the one on standard input. $2 describes the change for the journal.
kube replace --validate=false --raw "$1" -f - >/dev/null
