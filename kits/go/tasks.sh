#!/usr/bin/env bash
# The tasks of the Go kit: see ../README.md. Go's own caches are shared with the other Go code of this repository.
set -euo pipefail
kit=$(cd "$(dirname "$0")" && pwd)
repo=$(cd "$kit/../.." && pwd)
example=$repo/examples/go
work=${KIT_WORK:-$repo/target/kits/go}
go=${GO:-go}
module=minikafka.invalid/minikafka.git/kits/go
version=$(sed -n 's/^const Version = "\(.*\)"$/\1/p' "$kit/start.go")
name=minikafka-go-$version
export GOWORK=off GORACE=atexit_sleep_ms=0
unset MINIKAFKA_URL
mkdir -p "$work"
work=$(cd "$work" && pwd)
# Each module is tested in its own directory.
case ${MINIKAFKA_BIN:-} in /*) ;; */*) MINIKAFKA_BIN=$PWD/$MINIKAFKA_BIN ;; esac
# The race detector needs a C compiler.
race=-race=false
[ "$("$go" env CGO_ENABLED)" = 0 ] || race=-race

die() { echo "$*" >&2; exit 1; }
tests() { "$go" -C "$1" test -count=1 -vet=off "${@:2}"; }
vet() { for dir in "$kit" "$kit/clients" "$example"; do "$go" -C "$dir" vet ./...; done; }

# With -x, Go logs each HTTP request. None may have the module's name.
tidy() {
  "$go" mod tidy -x 2>tidy.log || die "$(cat tidy.log)"
  if grep '^# get .*minikafka' tidy.log; then die "Go asked a server for $module"; fi
}

case ${1:-} in
setup)
  # This fills the caches, so that lint and test compile only what has changed.
  vet
  "$go" -C "$kit" test "$race" -vet=off -c -o /dev/null
  "$go" -C "$kit/clients" test -vet=off -c -o /dev/null
  ;;
lint)
  vet
  unformatted=$("$("$go" env GOROOT)/bin/gofmt" -l "$kit" "$example")
  [ -z "$unformatted" ] || die "gofmt would change: $unformatted"
  ;;
test)
  tests "$kit" "$race"
  tests "$kit/clients"
  tests "$example"
  patch -s -o "$work/orders.go" "$example/orders.go" "$example/bug.patch"
  printf '{"Replace":{"orders.go":"%s"}}' "$work/orders.go" >"$work/bug.json"
  if tests "$example" -overlay "$work/bug.json" >"$work/bug.log" 2>&1; then die "the example passes with its bug"; fi
  grep 'records is 3, expected 2' "$work/bug.log" || die "the bug fails for another reason: $(cat "$work/bug.log")"
  "$go" -C "$example" test -vet=off -overlay "$work/bug.json" -c -o "$work/orders.test"
  "${MINIKAFKA_BIN:-minikafka}" explore --faults lost-response -- "$work/orders.test" >"$work/explore.log" || true
  grep -x 'FAILED orders.TestAnOrderIsWritten' "$work/explore.log" || die "explore misses the bug: $(cat "$work/explore.log")"
  ;;
package)
  # The source is the same for all platforms.
  rm -rf "${work:?}/$name"
  mkdir -p "$work/$name" "$2"
  cp "$kit"/*.go "$kit/go.mod" "$repo/LICENSE" "$work/$name"
  rm "$work/$name"/*_test.go
  COPYFILE_DISABLE=1 tar -czf "$2/$name.tar.gz" -C "$work" "$name"
  ;;
verify)
  out=$(cd "$2" && pwd)
  new=$(mktemp -d)
  trap 'chmod -R u+w "$new"; rm -rf "$new"' EXIT
  program=minikafka-$version-$(uname -m | sed s/arm64/aarch64/)-$(uname -s | sed 's/Linux/linux/; s/Darwin/macos/')
  tar -xzf "$out/$program.tar.gz" -C "$new"
  unset MINIKAFKA_BIN
  PATH=$new/$program:$PATH

  cp -R "$example" "$new/file"
  cd "$new/file"
  "$go" mod edit -droprequire=$module -dropreplace=$module
  tar -xzf "$out/$name.tar.gz"
  "$go" mod edit -require="$module@v$version" -replace="$module=./$name"
  tidy
  tests .

  # An empty module cache proves that the kit comes from git, which may use nothing but files.
  mkdir "$new/git"
  cd "$new/git"
  cp "$kit/testdata/new_project_test.go" .
  export GOMODCACHE=$new/modules GOPROXY=off GOPRIVATE=minikafka.invalid GIT_CONFIG_COUNT=3 \
    GIT_CONFIG_KEY_0="url.file://$repo.insteadOf" GIT_CONFIG_VALUE_0=https://minikafka.invalid/minikafka \
    GIT_CONFIG_KEY_1=protocol.allow GIT_CONFIG_VALUE_1=never GIT_CONFIG_KEY_2=protocol.file.allow GIT_CONFIG_VALUE_2=always
  "$go" mod init project
  "$go" mod edit -require=$module@HEAD
  tidy
  tests .
  ;;
measure)
  KIT_MEASURE=${KIT_TESTS:-200} tests "$kit/clients" -run '^TestMeasure$'
  ;;
*) die "usage: $0 setup | lint | test | package OUT OS ARCH PROGRAM | verify OUT | measure" ;;
esac
