#!/usr/bin/env bash
# The tasks of the Rust kit: kits/README.md. The kit and its example are members of the workspace, so `cargo xtask test`
# runs their tests and clippy.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd)
work=${KIT_WORK:-$root/target/kits/rust}
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$root/Cargo.toml")
name=minikafka-$version-source

# The kit needs most crates of the workspace, and cargo reads the manifests of all. The archive is the same for each platform.
package() {
  local out
  mkdir -p "$1" "$work"
  out=$(cd "$1" && pwd)
  rm -rf "${work:?}/$name"
  mkdir "$work/$name"
  (cd "$root" && git ls-files -z | tar -cf - --null -T -) | tar -xf - -C "$work/$name"
  COPYFILE_DISABLE=1 tar -czf "$out/$name.tar.gz" -C "$work" "$name"
  rm -rf "${work:?}/$name"
}

# Makes the example a new project in the folder $1, and leaves the shell there.
project() {
  cargo new --quiet --lib --vcs none --name billing "$1"
  cd "$1"
  cp -R "$root/examples/rust/src" "$root/examples/rust/tests" .
  cargo add --quiet --dev tokio@1 --features macros,rt
}

# A cold build takes minutes, so only one of the two ways is built. KIT_BUILD=no leaves out that one too.
verify() {
  local archive
  archive=$(cd "$1" && pwd)/$name.tar.gz
  outside=$(mktemp -d)
  trap 'rm -rf "$outside"' EXIT
  tar -xzf "$archive" -C "$outside"
  project "$outside/by-path"
  cargo add --quiet --path "../$name/client"
  cargo add --quiet --dev --path "../$name/kits/rust"
  cargo metadata --quiet --format-version 1 >/dev/null
  project "$outside/by-git"
  cargo add --quiet --git "file://$root" minikafka-client
  cargo add --quiet --dev --git "file://$root" minikafka-kit
  cargo metadata --quiet --format-version 1 >/dev/null
  [ "${KIT_BUILD:-}" = no ] || env -u MINIKAFKA_URL CARGO_TARGET_DIR="$outside/target" cargo test
}

# The broker is not optimised, as in a user's tests.
measure() {
  cd "$root"
  cargo test -p minikafka-kit --test kit -- --ignored --nocapture measure::
}

case ${1:-} in
  setup | lint | test) ;;
  package) package "${2:?OUT}" ;;
  verify) verify "${2:?OUT}" ;;
  measure) measure ;;
  *) echo "usage: $0 setup | lint | test | package OUT OS ARCH PROGRAM | verify OUT | measure" >&2; exit 2 ;;
esac
