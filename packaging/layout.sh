#!/bin/bash
# layout.sh deb|rpm|tar GENERATED ROOT: puts the files of one kind of package below ROOT.
# GENERATED is the directory that `package.sh stage` has filled.
set -euo pipefail
[ $# = 3 ] || { sed -n '2,3p' "$0" | cut -c3-; exit 2; }
format=$1 generated=$(realpath "$2") root=$(realpath -m "$3")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
umask 022

put() { # put MODE DIRECTORY FILE...
    mkdir -p "$root/$2"
    install -m "$1" -t "$root/$2" "${@:3}"
}
put_as() { install -D -m 644 "$2" "$root/$1"; } # put_as PATH FILE

wrappers() { # wrappers DIRECTORY
    put 755 "$1" packaging/wrappers/*.sh
    chmod 644 "$root/$1/zkEnv.sh"
}
manual() { # manual DIRECTORY
    put 644 "$1" "$generated"/manual/* "$generated/sbom.cdx.json"
    put 644 "$1/images" docs/images/*
    put 644 "$1/examples" conf/*
}
monitoring() { # monitoring DIRECTORY
    put 644 "$1/prometheus" packaging/prometheus/rules.yml
    put 644 "$1/grafana" packaging/grafana/oxkeeper.json
}
collection() { # collection DIRECTORY: Ansible searches /usr/share/ansible/collections by default
    local file target=$1/ansible/collections/ansible_collections/oxkeeper/ensemble
    while read -r file; do
        put_as "$target/$file" "packaging/ansible/$file"
    done < <(find packaging/ansible -type f ! -path '*/.*' ! -name '*.pyc' -printf '%P\n')
    sed -i "/^#/d; s/^version: .*/version: $(sed -n 's/^version = //p' Cargo.toml | head -n 1)/" "$root/$target/galaxy.yml"
}

system_package() { # system_package UNITS ZSH_COMPLETIONS LICENCES: the directories in which distributions differ
    put 755 usr/bin "$generated/oxkeeper"
    mkdir -p "$root/etc/oxkeeper"
    put 644 usr/share/oxkeeper/defaults packaging/etc/*
    wrappers usr/libexec/oxkeeper
    put 755 usr/libexec/oxkeeper packaging/{adapt-units,install-configuration}
    put 644 "$1" systemd/*.{service,timer}
    put 644 usr/share/oxkeeper/systemd systemd/*.conf
    put_as usr/lib/sysusers.d/oxkeeper.conf systemd/oxkeeper.sysusers
    put_as usr/lib/tmpfiles.d/oxkeeper.conf systemd/oxkeeper.tmpfiles
    monitoring usr/share/oxkeeper
    collection usr/share
    manual usr/share/doc/oxkeeper
    put 644 usr/share/man/man1 "$generated"/man/*.gz
    put_as usr/share/bash-completion/completions/oxkeeper "$generated/completions/oxkeeper.bash"
    put 644 "$2" "$generated/completions/_oxkeeper"
    put 644 usr/share/fish/vendor_completions.d "$generated/completions/oxkeeper.fish"
    put 644 "$3" packaging/NOTICE "$generated/THIRD-PARTY.txt.gz"
}

case $format in
deb)
    system_package lib/systemd/system usr/share/zsh/vendor-completions usr/share/doc/oxkeeper
    put 644 usr/share/doc/oxkeeper packaging/deb/copyright
    # dpkg would ask about an edited copy if a release changed this file, so it must stay as it is.
    put_as etc/needrestart/conf.d/oxkeeper.conf packaging/deb/needrestart.conf
    put_as usr/share/lintian/overrides/oxkeeper packaging/deb/lintian-overrides
    ;;
rpm)
    system_package usr/lib/systemd/system usr/share/zsh/site-functions usr/share/licenses/oxkeeper
    put 644 usr/share/licenses/oxkeeper LICENSE
    # Unlike the deb, the RPM owns its configuration files: rpm never prompts, and would rename files that it stops owning.
    put 640 etc/oxkeeper packaging/etc/*
    ;;
tar)
    # The layout of ZooKeeper's own tarball.
    put 755 bin "$generated/oxkeeper"
    wrappers bin
    put 644 conf packaging/tar/zoo_sample.cfg
    mkdir "$root/logs"
    monitoring share
    collection share
    manual docs
    put 644 share/man/man1 "$generated"/man/*.gz
    put 644 share/completions "$generated"/completions/*
    put 644 . LICENSE packaging/NOTICE "$generated/THIRD-PARTY.txt.gz"
    ;;
*) echo "unknown kind of package: $format" >&2; exit 2 ;;
esac
