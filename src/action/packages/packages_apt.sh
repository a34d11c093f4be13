# apt uses only the local repository, so it needs no network. A policy file of `provision` prevents packages from
# starting their services; an existing policy file of another origin is not changed. An interrupted installation is
# completed first. No package is removed to install another one.
p=/usr/sbin/policy-rc.d made=
if [ ! -e $p ] || grep -qx '# provision' $p; then printf '#!/bin/sh\n# provision\nexit 101\n' >$p && chmod 755 $p && made=1 || exit 1; fi
trap '[ -z "$made" ] || rm -f $p' EXIT
trap 'exit 1' HUP INT TERM
# On Ubuntu, a hook of apt runs needrestart, which restarts services whatever the policy file says.
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
apt() {
    apt-get -q -o Dir::Etc::sourcelist=/etc/apt/sources.list.d/provision.sources -o Dir::Etc::sourceparts=- \
        -o APT::Get::List-Cleanup=0 -o Acquire::Languages=none -o APT::Default-Release= \
        -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
}
# unattended-upgrades holds four locks in turn, for minutes. Only some commands can wait for some of them.
waited=0
unlocked() {
    until "$@" </dev/null >"$repo/log" 2>&1; do
        if [ $waited -lt 900 ] && grep -qE 'Could not get lock|locked by another process' "$repo/log"; then
            waited=$((waited + 2)) && sleep 2
        else
            cat "$repo/log" >&2 && exit 100
        fi
    done
}
unlocked dpkg --force-confdef --force-confold --configure -a
unlocked apt update
# shellcheck disable=SC2086 # Lists of names.
unlocked apt install -y --no-install-recommends --no-remove $install $update
