# Prints `passed` when the deployed revision of each of the releases $2, separated by commas, in the namespace $1 has the
# record $3 of passed checks. helm creates each revision without it.
said=$(kube -n "$1" get secrets -l "owner=helm,status=deployed,name in ($2)" \
    -o 'jsonpath={range .items[*]}={.metadata.annotations.provision-checked}{"\n"}{end}') || exit 1
if [ "$(printf '%s\n' "$said" | sort -u)" = "=$3" ]; then echo passed; else echo due; fi
