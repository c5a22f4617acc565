# arch.sh: the names of the architecture in ARCH, which is this machine's by default. Other scripts source it.
#
#   ARCH         Debian's name
#   MACHINE      the kernel's and RPM's name
#   RUST_TARGET  Rust's name
#   CROSS        prefix of compiler and binutils; empty for this machine's architecture
#   EMULATOR     emulator for the target's programs; empty for this machine's architecture
case ${ARCH:=$(uname -m)} in
arm64 | aarch64) ARCH=arm64 MACHINE=aarch64 ;;
amd64 | x86_64) ARCH=amd64 MACHINE=x86_64 ;;
"$(uname -m)") MACHINE=$ARCH ;;
*) echo "ARCH=$ARCH is unknown: write ARCH=arm64 or ARCH=amd64" >&2; exit 2 ;;
esac
RUST_TARGET=$MACHINE-unknown-linux-gnu CROSS= EMULATOR=
[ "$MACHINE" = "$(uname -m)" ] || CROSS=$MACHINE-linux-gnu- EMULATOR=qemu-$MACHINE-static
