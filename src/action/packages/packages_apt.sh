# apt uses only the local repository, so it needs no network. A policy file of `provision` prevents packages from
# starting their services; an existing policy file of another origin is not changed. An interrupted installation is
# completed first. No package is removed to install another one.
p=/usr/sbin/policy-rc.d made=
if [ ! -e $p ] || grep -qx '# provision' $p; then printf '#!/bin/sh\n# provision\nexit 101\n' >$p && chmod 755 $p && made=1 || exit 1; fi
trap '[ -z "$made" ] || rm -f $p' EXIT
trap 'exit 1' HUP INT TERM
export DEBIAN_FRONTEND=noninteractive
apt() {
    apt-get -q -o Dir::Etc::sourcelist=/etc/apt/sources.list.d/provision.sources -o Dir::Etc::sourceparts=- \
        -o APT::Get::List-Cleanup=0 -o Acquire::Languages=none -o DPkg::Lock::Timeout=120 \
        -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@" </dev/null
}
# apt says on stdout which dependencies are not met; an error shows stderr.
{ dpkg --configure -a </dev/null && apt update && apt install -y --no-install-recommends --no-remove $install $update; } >&2 || exit
