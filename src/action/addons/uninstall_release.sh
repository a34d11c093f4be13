# Uninstalls a Helm release, and waits until its objects are deleted.
release='' namespace='' seconds=''
for argument; do
    case $argument in
    release=*) release=${argument#*=} ;;
    namespace=*) namespace=${argument#*=} ;;
    seconds=*) seconds=${argument#*=} ;;
    *) refuse_argument "$argument" ;;
    esac
done
export KUBECONFIG=/etc/kubernetes/admin.conf
# No plugin or setting of the administrator's.
HOME=$(mktemp -d /run/provision/helm.XXXXXX) || exit 1
export HOME
trap 'rm -rf "$HOME"' EXIT
kube -n kube-system delete configmap "provision-release-$namespace.$release" --ignore-not-found >/dev/null || exit 1
helm uninstall "$release" --namespace "$namespace" --wait --timeout "${seconds}s" >&2
