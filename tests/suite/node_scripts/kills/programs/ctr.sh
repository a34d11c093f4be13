#!/bin/sh
# The container of a static pod runs while its file in /run/node/pods is not empty. /run/private has its id.
. /kills/steps.sh
[ -e /run/node/active/containerd ] || exit 1
for last; do :; done
case $* in
'plugins ls') echo 'io.containerd.grpc.v1 cri linux/amd64 ok' ;;
*'containers ls -q labels'*)
    pod=${last#*==}
    if read -r id <"/run/private/${pod%%,*}"; then echo "$id"; fi
    ;;
*'tasks ls'*)
    for pod in /run/node/pods/*; do
        [ -s "$pod" ] && read -r id <"/run/private/${pod##*/}" || continue
        if [ "$last" = -q ]; then echo "$id"; else echo "$id 1 RUNNING"; fi
    done
    ;;
*'tasks kill'*) step ctr "$@"; : >"/run/node/pods/${last%.*}" ;;
esac
