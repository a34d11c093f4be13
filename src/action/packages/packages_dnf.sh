# Installs $install and updates $update (packages_pool.sh) from the local repository only. `dnf install` may leave an
# installed package as it is.
own() { dnf -y --best --disablerepo='*' --enablerepo=provision --setopt=install_weak_deps=False "$@" </dev/null >&2; }
[ -z "$install" ] || own install $install || exit
[ -z "$update" ] || own upgrade $update || exit
