#!/bin/sh
# Compiles the program for a kind of processor, without a need for libraries: compile.sh amd64|arm64 PROFILE OUTPUT.
# The profile is one of cargo's: `dist`, or `dev` for a quick try. On another processor, Debian's cross compiler helps.
set -eu
case $1 in
  amd64) target=x86_64-unknown-linux-gnu gcc=x86_64-linux-gnu-gcc package=gcc-x86-64-linux-gnu ;;
  arm64) target=aarch64-unknown-linux-gnu gcc=aarch64-linux-gnu-gcc package=gcc-aarch64-linux-gnu ;;
  *) echo "$1: the image supports only amd64 and arm64" >&2; exit 1 ;;
esac
host=$(rustc -vV | sed -n 's/^host: //p')
if [ "$host" != "$target" ]; then
  command -v "$gcc" || { apt-get update && apt-get install -y --no-install-recommends "$package" "libc6-dev-$1-cross"; }
  rustup target add "$target"
  export "CARGO_TARGET_$(echo "$target" | tr a-z- A-Z_)_LINKER=$gcc"
fi
flags='-C target-feature=+crt-static -C strip=symbols'
# Rust's own linker, which only amd64 has, keeps one of all equal functions, and packs the table of relocations.
if [ "$1" = amd64 ] && [ "$host" = "$target" ]; then
  flags="$flags -C link-arg=-Wl,--icf=all,-z,pack-relative-relocs"
fi
RUSTFLAGS=$flags cargo build --profile "$2" -p minikafka-node --bin minikafka --target "$target"
case $2 in dev) folder=debug ;; *) folder=$2 ;; esac
install -D "${CARGO_TARGET_DIR:-target}/$target/$folder/minikafka" "$3"
