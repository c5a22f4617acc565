#!/bin/bash
# image.sh BINARY FOLDER: writes the container image as an OCI layout in FOLDER, and as FOLDER/../oxkeeper-image.tar.
# The image contains the binary and the libraries that it needs from this machine, but no shell or other program.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
[ $# = 2 ] || { sed -n '2,3p' "$0" | cut -c3-; exit 2; }
binary=$1 out=$2
export LC_ALL=C.UTF-8 TZ=UTC
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2> /dev/null || stat -c %Y Cargo.lock)}
VERSION=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
# The user of the official ZooKeeper image, who owns its volumes.
USER_ID=1000
case $(uname -m) in x86_64) arch=amd64 ;; aarch64) arch=arm64 ;; *) arch=$(uname -m) ;; esac
umask 022

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root volumes=$work/volumes shared=$work/shared
mkdir -p "$root"/{etc,usr/{bin,lib,lib64,share/doc/oxkeeper},proc,dev,sys} "$volumes"/{data,datalog,logs}
# A new named volume inherits owner and mode from the image's directory. Bitnami's containers run as user 1001 in
# group 0, so that group may write to the directories that they need.
install -d -m 775 "$shared"/{conf,bitnami,bitnami/zookeeper}
ln -s usr/lib "$root/lib"
ln -s usr/lib64 "$root/lib64"
ln -s usr/bin "$root/bin"

take() { # take FILE...: copies each file to its path under /usr, whether it was given as /lib/... or /usr/lib/...
    local file
    for file in "$@"; do
        [ ! -f "$file" ] || install -D -m "$(stat -Lc %a "$file")" "$file" "$root/usr${file#/usr}"
    done
}
install -m 755 "$binary" "$root/usr/bin/oxkeeper"
for script in zkServer.sh zkCli.sh; do ln -s oxkeeper "$root/usr/bin/$script"; done
libraries_of() { ldd "$@" | grep -o '/[^ :]* (' | cut -d' ' -f1 | sort -u; }
mapfile -t libraries < <(libraries_of "$binary")
libc_dir=$(dirname "$(printf '%s\n' "${libraries[@]}" | grep -m 1 '/libc\.so')")
# The image has no ld.so.cache, so a library from elsewhere, such as a newer compiler's libgcc_s, must be beside libc.
take_libraries() {
    local file
    for file in "$@"; do
        case $file in
            /lib* | /usr/lib*) take "$file" ;;
            *) install -D -m 644 "$file" "$root/usr${libc_dir#/usr}/${file##*/}" ;;
        esac
    done
}
take_libraries "${libraries[@]}"
# Kerberos loads its pre-authentication plugins at run time, and they need libraries of their own.
libdir=$(dirname "$(printf '%s\n' "${libraries[@]}" | grep -m 1 'libkrb5\.so')")
for plugin in "$libdir"/krb5/plugins/preauth/*.so; do
    [ ! -f "$plugin" ] || { mapfile -t needed < <(libraries_of "$plugin"); take "$plugin"; take_libraries "${needed[@]}"; }
done
# A binary that uses the system's OpenSSL loads the old ciphers of key stores from a module.
[[ ${libraries[*]} != *libcrypto* ]] || take "$libdir"/ossl-modules/legacy.so
printf 'root:x:0:0::/:/\nzookeeper:x:%s:%s::/data:/\n' $USER_ID $USER_ID > "$root/etc/passwd"
printf 'root:x:0:\nzookeeper:x:%s:\n' $USER_ID > "$root/etc/group"
printf 'hosts: files dns\n' > "$root/etc/nsswitch.conf"
cp LICENSE packaging/NOTICE "$root/usr/share/doc/oxkeeper/"
for file in THIRD-PARTY.txt.gz sbom.cdx.json; do
    [ ! -f "packaging/generated/$file" ] || cp "packaging/generated/$file" "$root/usr/share/doc/oxkeeper/"
done

rm -rf "$out"
mkdir -p "$out/blobs/sha256"
blob() { # blob FILE: moves the file into the blob store, and sets $digest and $size
    digest=$(sha256sum "$1" | cut -d' ' -f1)
    size=$(stat -c %s "$1")
    mv "$1" "$out/blobs/sha256/$digest"
}
diff_ids= layers= layer_files=
layer() { # layer FOLDER OWNER GROUP ENTRY...
    tar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner="$2" --group="$3" --numeric-owner -C "$1" -cf "$work/layer" "${@:4}"
    diff_ids+=${diff_ids:+,}\"sha256:$(sha256sum "$work/layer" | cut -d' ' -f1)\"
    gzip -9n "$work/layer"
    blob "$work/layer.gz"
    layer_files+=${layer_files:+,}\"blobs/sha256/$digest\"
    layers+=${layers:+,}'{"mediaType":"application/vnd.oci.image.layer.v1.tar+gzip","digest":"sha256:'$digest'","size":'$size'}'
}
# Only the first layer has an entry for ".": in a later one it would give / to that layer's owner.
layer "$root" 0 0 .
layer "$volumes" $USER_ID $USER_ID ./data ./datalog ./logs
layer "$shared" $USER_ID 0 ./bitnami ./conf

cat > "$work/config" <<X
{"created":"$(date -ud "@$SOURCE_DATE_EPOCH" +%Y-%m-%dT%H:%M:%SZ)","architecture":"$arch","os":"linux",
"config":{"User":"$USER_ID:$USER_ID","Entrypoint":["/usr/bin/oxkeeper","container"],"WorkingDir":"/","StopSignal":"SIGTERM",
"Env":["PATH=/usr/bin"],"ExposedPorts":{"2181/tcp":{},"2888/tcp":{},"3888/tcp":{},"8080/tcp":{}},
"Volumes":{"/conf":{},"/data":{},"/datalog":{},"/logs":{}},
"Labels":{"org.opencontainers.image.title":"oxkeeper","org.opencontainers.image.version":"$VERSION","org.opencontainers.image.licenses":"Apache-2.0"}},
"rootfs":{"type":"layers","diff_ids":[$diff_ids]}}
X
blob "$work/config"
# Docker's classic image store reads this file, and not the index.
printf '[{"Config":"blobs/sha256/%s","RepoTags":["oxkeeper:%s"],"Layers":[%s]}]\n' "$digest" "$VERSION" "$layer_files" > "$out/manifest.json"
cat > "$work/manifest" <<X
{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json",
"config":{"mediaType":"application/vnd.oci.image.config.v1+json","digest":"sha256:$digest","size":$size},"layers":[$layers]}
X
blob "$work/manifest"
printf '{"imageLayoutVersion":"1.0.0"}\n' > "$out/oci-layout"
cat > "$out/index.json" <<X
{"schemaVersion":2,"mediaType":"application/vnd.oci.image.index.v1+json","manifests":[
{"mediaType":"application/vnd.oci.image.manifest.v1+json","digest":"sha256:$digest","size":$size,
"platform":{"architecture":"$arch","os":"linux"},
"annotations":{"org.opencontainers.image.ref.name":"$VERSION","io.containerd.image.name":"docker.io/library/oxkeeper:$VERSION"}}]}
X
tar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner -C "$out" -cf "$out/../oxkeeper-image.tar" .
printf '[image] %s: %s bytes compressed, %s\n' "$out" "$(du -bs "$out/blobs" | cut -f1)" "$arch"
