# shellcheck shell=bash
# A part of release/build.sh: what the packages contain, and the calls of their packagers. It runs in the source.

summary='Installs and operates HA Kubernetes clusters in air-gapped networks'
description='provision builds a signed offline bundle on a host with internet access. Inside the air gap,
it installs, upgrades, backs up and repairs kubeadm clusters over SSH.'

machine_of() { # ARCH
    case $1 in
        amd64) echo x86_64 ;;
        arm64) echo aarch64 ;;
        *) echo "there is no release for $1: name amd64 or arm64" >&2 && exit 64 ;;
    esac
}

documents() { # PROGRAM ROOT
    local share=$2/usr/share shell
    "$1" man "$share/man/man1" >/dev/null
    gzip -9n "$share"/man/man1/*
    for shell in bash:bash-completion/completions/provision zsh:zsh/vendor-completions/_provision \
        fish:fish/vendor_completions.d/provision.fish; do
        "$1" completion "${shell%%:*}" | install -D -m 644 /dev/stdin "$share/${shell#*:}"
    done
    install -D -m 644 -t "$share/doc/provision" LICENSE README.md CHANGELOG.md
}

# Cargo.lock also has the crates of the tests and of other systems, and syft adds the time and a random number.
sbom() { # SYFT VERSION LIST-OF-CRATES
    SYFT_CHECK_FOR_APP_UPDATE=false "$1" scan --quiet file:Cargo.lock --source-name provision --source-version "$2" --output cyclonedx-json |
        jq --sort-keys --rawfile crates "$3" --argjson time "$SOURCE_DATE_EPOCH" '
            ($crates | split("\n")) as $crates
            | del(.serialNumber) | .metadata.timestamp = ($time | todate)
            | .metadata.component |= {type: "application", name, version}
            | .components |= map(select("\(.name) v\(.version)" | IN($crates[])) | del(.properties))
            | [.components[]."bom-ref"] as $kept
            | .dependencies |= map(select(.ref | IN($kept[])) | .dependsOn |= map(select(IN($kept[]))))'
}

licences() { # METADATA LIST-OF-CRATES
    local name licence manifest
    echo "The program contains the following works. The C library is Debian's package libc6-dev $(dpkg-query -W -f '${Version}' libc6-dev)."
    printf '\n==== GNU C Library\n\n'
    cat /usr/share/doc/libc6/copyright /usr/share/common-licenses/LGPL-2.1
    printf '\n==== The standard library of Rust: MIT OR Apache-2.0\n'
    jq -r --rawfile crates "$2" '($crates | split("\n")) as $crates | .packages | sort_by(.name, .version)[]
        | select(.source and ("\(.name) v\(.version)" | IN($crates[])))
        | ["\(.name) \(.version)", .license // "see below", .manifest_path] | @tsv' "$1" |
        while IFS=$'\t' read -r name licence manifest; do
            printf '\n==== %s: %s\n\n' "$name" "$licence"
            find "${manifest%/*}" -maxdepth 2 -type f -regextype egrep -iregex '.*/(licen[cs]e|copying|notice)[^/]*' \
                ! -name '*.rs' -print0 | sort -z | xargs -0r cat
        done
}

tar_of() { # ROOT VERSION ARCH OUT
    local name=provision-$2-linux-$3
    tar -c -C "$1" --sort=name --owner=0 --group=0 --numeric-owner --format=gnu --transform "s,^usr,$name," usr | gzip -9n >"$4/$name.tar.gz"
}

deb_of() { # ROOT VERSION ARCH OUT
    mkdir "$1/DEBIAN"
    cat >"$1/DEBIAN/control" <<END
Package: provision
Version: $2
Architecture: $3
Maintainer: The provision project
Section: admin
Priority: optional
Installed-Size: $(find "$1/usr" -type f -printf '%s\n' | awk '{ all += $1 } END { print int(all / 1024) }')
Recommends: ca-certificates
Description: $summary
 ${description//$'\n'/$'\n' }
END
    dpkg-deb --root-owner-group -Zgzip --build "$1" "$4/provision_$2_$3.deb" >/dev/null
    rm -r "$1/DEBIAN"
}

rpm_of() { # ROOT VERSION ARCH OUT
    cat >provision.spec <<END
Name: provision
Version: $2
Release: 1
Summary: $summary
License: Apache-2.0
AutoReqProv: no
Recommends: ca-certificates
%description
$description
%install
cp -a "$1/usr" %{buildroot}
mv %{buildroot}/usr/share/zsh/{vendor-completions,site-functions}
%files
/usr/bin/provision
/usr/share/bash-completion/completions/provision
/usr/share/fish/vendor_completions.d/provision.fish
/usr/share/zsh/site-functions/_provision
%doc /usr/share/man/man1/*
%doc /usr/share/doc/provision
END
    rpmbuild --quiet -bb provision.spec --target "$(machine_of "$3")" --define "_topdir $PWD/rpm" --define "_rpmdir $4" \
        --define '_rpmfilename %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm' --define '_buildshell /bin/bash' \
        --define '__os_install_post %{nil}' --define '_build_id_links none' --define '_binary_payload w6.gzdio' \
        --define '_buildhost release' --define 'use_source_date_epoch_as_buildtime 1' --define 'clamp_mtime_to_source_date_epoch 1'
}
