# Writes the record $3 of passed checks to the releases $2, separated by commas, in the namespace $1. An empty one removes it.
kube_patiently -n "$1" annotate secrets -l "owner=helm,status=deployed,name in ($2)" --overwrite \
    "provision-checked${3:+=}${3:--}" >/dev/null
