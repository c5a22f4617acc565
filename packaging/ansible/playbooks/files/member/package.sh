# shellcheck shell=bash disable=SC2154 # main.sh sets $folder
# package.sh: installs the deb or RPM in PACKAGE, and puts the previous package back.

# Exists while the files of the previous RPM are in place, but rpm's database lists the new one.
RESTORED_FILES=$STATE/restored-files

package_version() {
    case $PACKAGE in
        *.deb) [ "$(dpkg-deb -f "$PACKAGE" Package)" = oxkeeper ] && dpkg-deb -f "$PACKAGE" Version ;;
        *) [ "$(rpm -qp --qf '%{NAME}' "$PACKAGE")" = oxkeeper ] && rpm -qp --qf '%{VERSION}-%{RELEASE}' "$PACKAGE" ;;
    esac
}

installed_version() {
    case $PACKAGE in
        *.deb) dpkg-query -W -f '${Status} ${Version}' oxkeeper 2> /dev/null | sed -n 's/.* ok installed //p' ;;
        *) [ -e "$RESTORED_FILES" ] || rpm -q --qf '%{VERSION}-%{RELEASE}' oxkeeper | grep -v 'not installed' ;;
    esac
}

extract_program() {
    case $PACKAGE in
        *.deb) dpkg-deb --fsys-tarfile "$PACKAGE" | tar -xO ./usr/bin/oxkeeper ;;
        *) rpm2cpio "$PACKAGE" | cpio --quiet -i --to-stdout '*usr/bin/oxkeeper' ;;
    esac
}

require_package() {
    [ -n "$PACKAGE" ] || fail "Oxkeeper is not installed on $HOST. Install it, or add -e oxkeeper_package=FILE."
    package_version > /dev/null || fail "oxkeeper_package is not a package of Oxkeeper that $HOST can install."
    refuse_old_release oxkeeper_package "$(package_version)"
    refuse_0_7 oxkeeper_package "$(package_version)"
}

is_package_installed() { [ "$(package_version)" = "$(installed_version)" ]; }

install_package() {
    waiting_for "the package manager"
    case $PACKAGE in
        *.deb)
            DEBIAN_FRONTEND=noninteractive quietly apt-get install -y --allow-downgrades --no-remove \
                -o DPkg::Lock::Timeout="$TIMEOUT" -o Dpkg::Options::=--force-confold "$PACKAGE"
            ;;
        *) quietly rpm -U --oldpackage --replacepkgs "$PACKAGE" && rm -f "$RESTORED_FILES" ;;
    esac
}

provide_package() {
    require_package
    $DRY_RUN || install_package || exit 1
    reply changed true
    say "$($DRY_RUN && echo would install || echo installed) $(package_version)"
}

# Copies the installed package, because package managers do not keep the file that it came from. The files in /etc are
# left out, because the administrator may have edited or deleted them. They stay as they are when the copy is installed.
save_package() (
    local root=$PENDING/root script
    [ ! -e "$PENDING/previous" ] || return 0
    waiting_for "the installed package to be saved"
    umask 022
    if [[ $PACKAGE = *.deb ]]; then
        rm -rf "$root" && mkdir -p "$root/DEBIAN" || return 1
        # Sites may exclude documentation from their installations, and /lib may be a link.
        dpkg -L oxkeeper | sed '\|^/etc/|d' | while read -r path; do
            [ ! -f "$path" ] || { mkdir -p "$root${path%/*}" && cp -pP "$path" "$root$path"; } || exit 1
        done || return 1
        dpkg -s oxkeeper | grep -vE '^(Status|Config-Version):' | sed '/^Conffiles:/,/^[^ ]/{/^Conffiles:/d; /^ /d}' \
            > "$root/DEBIAN/control"
        for script in md5sums preinst postinst prerm postrm; do
            [ ! -e "/var/lib/dpkg/info/oxkeeper.$script" ] || cp -p "/var/lib/dpkg/info/oxkeeper.$script" "$root/DEBIAN/$script"
        done
        quietly dpkg-deb -Znone -b "$root" "$PENDING/saving" && rm -r "$root" || return 1
    else
        rpm -ql oxkeeper | grep -v '^/etc/' |
            quietly tar -cf "$PENDING/saving" --no-recursion --ignore-failed-read -T - || return 1
    fi
    mv "$PENDING/saving" "$PENDING/previous"
)

restore_package() {
    [ -e "$PENDING/previous" ] || { say "This run did not install the package, so install the previous one yourself."; return 1; }
    if [[ $PACKAGE = *.deb ]]; then
        quietly dpkg -i --force-confold "$PENDING/previous"
    else
        say "The previous files are back, but rpm still lists the new version. Run the playbook with a working package."
        touch "$RESTORED_FILES" && quietly tar -xpf "$PENDING/previous" -C / && systemctl daemon-reload
    fi && rm "$PENDING/previous"
}
