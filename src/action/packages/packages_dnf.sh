# Installs $install (packages_pool.sh) from the local repository only.
dnf -y --disablerepo='*' --enablerepo=provision --setopt=install_weak_deps=False install $install </dev/null >&2
