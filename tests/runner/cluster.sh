# shellcheck shell=bash disable=SC2034,SC2154 # the other parts of tests/run set and use these variables
# A part of tests/run: the tests that need root, packages or a lab.

# The last release, whose cluster a lab test takes over.
release=93b7e417c0bd415455e9e3501bec64e56a1acf15
kept=${XDG_CACHE_HOME:-$HOME/.cache}/provision/tests
# .ci/run sets it, so that the limits of time include the tests before this command.
run_begun=${PROVISION_TEST_BEGUN:-$(date +%s)}
packages=(gcc libc6-dev ca-certificates curl git iproute2 iptables nftables systemd openssh-server openssh-client sudo
    openssl procps minisign age skopeo docker-registry containerd apache2-utils rsyslog rsyslog-gnutls python3-venv
    python3-pip unzip gnupg dpkg-dev apt-utils xz-utils zstd mmdebstrap rpm createrepo-c dnf shellcheck vagrant chromium
    groff-base e2fsprogs slapd ldap-utils busybox haproxy tcsh csh zsh fish netcat-openbsd etcd-server etcd-client podman
    runc netavark aardvark-dns nginx-light libcap2-bin softhsm2 opensc strace)
need_input=(catalog::charts_of_the_catalogue_build catalog::production_platform_is_locked packages::packages_of_a_debian_mirror)

# Says what the tests do to this machine. It sets $missing to the packages that they need in addition.
announce_changes() {
    local package
    missing=()
    for package in "${packages[@]}"; do
        dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'install ok installed' || missing+=("$package")
    done
    fold -s -w 120 <<END
These tests change this machine, so run them as root on a Debian 12 that you can discard. They:
  - install Debian packages, without starting their services: ${missing[*]:-none is missing};
  - download Kubernetes and test tools from conda-forge, Debian 13, PyPI and npm into ${kept%/*};
  - create and remove users with sudo rules, mounts, loop devices, cgroups and network namespaces;
  - run servers on loopback, and privileged containers with networks of their own, and raise the limits of inotify;
  - replace the lab that tests/run --scenario keeps, when they install a new one.
END
    [ "$(id -u)" = 0 ] || { echo "tests/run $mode needs root; nothing was changed" >&2; exit 1; }
    command -v micromamba >/dev/null || {
        echo "tests/run $mode needs micromamba in PATH, which Debian has no package for; nothing was changed" >&2
        echo "Hint: install it as its manual describes: https://mamba.readthedocs.io" >&2
        exit 1
    }
    if [ -t 0 ]; then
        echo "Press Ctrl-C within 10 seconds to stop."
        sleep 10
    fi
}

install_packages() {
    local refuse=/usr/sbin/policy-rc.d
    part "packages"
    if [ ${#missing[@]} != 0 ]; then (
        [ -e $refuse ] || { printf '#!/bin/sh\nexit 101\n' >$refuse && chmod 755 $refuse && trap 'rm -f $refuse' EXIT; }
        apt-get -qq update
        DEBIAN_FRONTEND=noninteractive apt-get -qq -o Dpkg::Use-Pty=0 install -y --no-install-recommends --no-remove "${missing[@]}" >/dev/null
    ) fi
    select_kubernetes
}

select_kubernetes() {
    if [ "$version" = --old ]; then
        unset PROVISION_LAB_DIST
    elif [ -z "${PROVISION_LAB_DIST:-}" ]; then
        export PROVISION_LAB_DIST=$kept/kubernetes
        tests/lab/current.sh "$PROVISION_LAB_DIST"
        compgen -G "$PROVISION_LAB_DIST/v*/cni" >/dev/null ||
            closing+="Not covered: containerd 2 and the default CNI plugins, because those of Debian testing were not usable"$'\n'
    fi
    echo "Kubernetes in the lab: ${PROVISION_LAB_DIST:-1.20 from the source package of Debian}"
    if [ "$version" = --newest ]; then
        export PROVISION_TEST_SOURCE
        PROVISION_TEST_SOURCE=dir:$PROVISION_LAB_DIST/v$(newest_version)
    fi
}

newest_version() { printf '%s\n' "$PROVISION_LAB_DIST"/v* | sed 's,.*/v,,' | sort -V | tail -n 1; }

# Runs the checks and tests that need root or packages, but no lab.
with_packages() {
    part "tests with root or packages"
    # The image of the nodes is built once for all labs. That mostly waits for downloads.
    lab_parts >"$work/parts" 2>&1 </dev/null &
    background=$!
    # The checks have no time limits, so they can use what the tests and the cluster leave.
    exec_idly tests/runner/checks.sh "$program" >"$work/checks" 2>&1 </dev/null &
    checking=$!
    # The tests of SSH mostly wait for hosts that do not answer, so many of them run at once.
    "$suite" --ignored --test-threads 8 ssh:: </dev/null || broken=1
    "$suite" --ignored --test-threads $(($(nproc) * 2)) --skip=ssh:: --skip=lab:: --skip=::scale::benchmark "${need_input[@]/#/--skip=}" </dev/null || broken=1
    closing+="Not run, because they need published charts or a mirror of Debian: ${need_input[*]}"$'\n'
    cargo test --locked --no-fail-fast --lib --test fuzz_bounded -- --ignored || broken=1
    wait "$background" || { cat "$work/parts"; echo "the lab's parts could not be made" >&2; exit 1; }
    background=''
}

end_checks() {
    part "the rest of shellcheck, licences and manual"
    wait "$checking" || broken=1
    checking=''
    cat "$work/checks"
}

lab_parts() {
    local source=()
    [ -n "${PROVISION_LAB_DIST:-}" ] || source=(--source debian)
    [[ ${PROVISION_LAB_DIST:-} != "$kept/kubernetes"* ]] || source=(--also "$(newest_version)")
    export PROVISION_LAB_DIR=$work/labs
    "$program" lab up --name parts --control-planes 1 --workers 0 --no-apply --os site "${source[@]}" &&
        "$program" lab down --name parts
}

# Runs lab tests, one at a time: two clusters saturate two cores. A failure does not stop the following ones.
lab_tests() { # NAMES, separated by white space
    local name
    # Another build must not change the program of a running lab.
    export PROVISION_LAB_PROGRAM=$work/provision PROVISION_LAB_RELEASED=$kept/provision-$release
    [ -e "$PROVISION_LAB_PROGRAM" ] || { cp "$program" "$PROVISION_LAB_PROGRAM" && cp "$suite" "$work/suite"; }
    for name in $1; do
        if [[ $version = --old && ($name = *_is_adopted_and_* || $name = tutorial::* || $name = airgap::*) ]]; then
            closing+="Not run, because it needs Kubernetes 1.31 or later: $name"$'\n'
            continue
        fi
        if ! has_lab_for "$name"; then
            broken=1 closing+="Not run, because the installation of the kept lab failed: $name"$'\n'
            [ "$name" != life::reset ] || remove_kept_lab
            continue
        fi

        part "$name$([[ $name != life::* ]] || echo ", of the shape $PROVISION_TEST_SHAPE")"
        if ! prepare_lab_test "$name" || ! run_lab_test "$name" 2>&1 | tee "$work/lab"; then
            broken=1 part_name+=" FAILED; its evidence is in lab-evidence/"
            ! uses_kept_lab "$name" || name_evidence "$name"
        fi
        [ "$name" != life::reset ] || remove_kept_lab
        part
        [ ! -e "$work/lab" ] || sed -n 's/^== \([0-9]*\) s: /\1 /p' "$work/lab" |
            while read -r seconds what; do printf '%10d s  %s\n' "$seconds" "$what"; done >>"$table"
        rm -f "$work/lab"
    done
}

# The nodes outlive the test, and must not inherit the lock of the labs.
run_lab_test() { # NAME
    with_fewer_wakeups "$work/suite" --ignored --exact "lab::$1" --nocapture </dev/null 9>&-
}

# The daemons of all nodes share the processors of this machine, and spend a quarter of their time on switches between
# threads. The nodes inherit these settings: a timer may be 2 ms late, and a thread that wakes does not interrupt another.
with_fewer_wakeups() ( # COMMAND...
    echo 2000000 >/proc/self/timerslack_ns
    exec chrt --batch 0 "$@"
)

prepare_lab_test() { # NAME
    case $1 in
        life::install) remove_kept_lab ;;
        platform::*) tests/lab/platform/images.sh ;;
        cluster_of_a_release_*) tests/lab/released.sh "$release" "$PROVISION_LAB_RELEASED" ;;
    esac
}
