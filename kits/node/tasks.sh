#!/usr/bin/env bash
# The tasks of the Node kit, as ../README.md describes them. Each works on a copy, so the source tree stays clean.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
repo=$(cd "$here/../.." && pwd)
mkdir -p "${KIT_WORK:=$repo/target/kits/node}"
work=$(cd "$KIT_WORK" && pwd)
version=$(sed -n 's/^  "version": "\(.*\)",$/\1/p' "$here/package.json")
case ${MINIKAFKA_BIN:-} in /*) ;; */*) MINIKAFKA_BIN=$PWD/$MINIKAFKA_BIN ;; esac
export PATH="$work/node_modules/.bin:$PATH" KAFKAJS_NO_PARTITIONER_WARNING=1
export npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false npm_config_loglevel=error
unset MINIKAFKA_URL

setup() {
  cmp -s "$here/package.json" "$work/installed.json" && return
  cp "$here/package.json" "$work/"
  (cd "$work" && npm install --ignore-scripts --include=dev)
  cp "$here/package.json" "$work/installed.json"
}

stage() {
  rm -rf "${work:?}/$1"
  mkdir -p "$work/$1/node_modules"
  cd "$work/$1"
  cp -R "$here" kit
  cp -R "$repo/examples/node" example
  cp -R "$repo/kits/cases.json" "$repo/kits/stacks" .
  ln -s ../kit node_modules/minikafka
}

# In the example's folder: its test passes, and with the bug it fails because the invoice is missing.
example() {
  node billing.test.js
  patch -s billing.js bug.patch
  if node billing.test.js >bug.log 2>&1 || ! grep -q 'topic invoices: records is 0, expected 1' bug.log; then
    cat bug.log
    echo "The example's test does not show the bug." >&2
    exit 1
  fi
}

# After `example`, which leaves the bug in place.
explore() {
  "${MINIKAFKA_BIN:-minikafka}" explore --faults rejected-after-commit -- node --test-name-pattern 'billed$' billing.test.js >explore.log || true
  grep -x 'FAILED billing.test.js > an order is billed' explore.log || { cat explore.log; exit 1; }
}

package() {
  local out os cpu program
  mkdir -p "$1"
  out=$(cd "$1" && pwd)
  case $2 in linux) os=linux ;; macos) os=darwin ;; *) usage ;; esac
  case $3 in amd64) cpu=x64 ;; arm64) cpu=arm64 ;; *) usage ;; esac
  program=$(cd "$(dirname "$4")" && pwd)/$(basename "$4")
  setup
  stage package
  mkdir program
  install -m 755 "$program" program/minikafka
  cp -R "$repo/LICENSE" "$repo/notices" program/
  echo "The \`minikafka\` binary for $2 on $3. Install it beside the test kit, which is the package \`minikafka\`." >program/README.md
  # The kit does not name this package as a dependency, not even an optional one: npm would look for the name in the registry.
  cat >program/package.json <<EOF
{
  "name": "minikafka-$os-$cpu",
  "version": "$version",
  "description": "The program minikafka for $2 on $3",
  "license": "Apache-2.0",
  "os": ["$os"],
  "cpu": ["$cpu"],
  "bin": { "minikafka": "minikafka" },
  "preferUnplugged": true
}
EOF
  tsc -p kit --noCheck
  npm pack --ignore-scripts --pack-destination "$out" ./kit ./program
}

verify() {
  local out
  out=$(cd "$1" && pwd)
  unset MINIKAFKA_BIN
  project=$(mktemp -d)
  trap 'rm -rf "$project"' EXIT
  cd "$project"
  cp -R "$repo/examples/node/." "$here/test" .
  # Offline and with an empty cache, npm can take nothing but the two files.
  mkdir alone
  npm install --prefix alone --offline --cache alone/cache "$out/minikafka-$version.tgz" "$out/minikafka-$(node -p 'process.platform + "-" + process.arch')-$version.tgz"
  npm install --save-dev --ignore-scripts "$out/minikafka-$version.tgz" jest@30.5.2 vitest@5.1.2 vite@8.4.6 typescript@7.1.2 @types/node@26.6.13
  # As a team with several platforms does it: npm leaves out the files for the others.
  npm install --save-optional --ignore-scripts "$out"/minikafka-{linux,darwin}-*-"$version".tgz
  example
  KIT_RUNNERS='node vitest jest' node test/runners.test.mjs
  node_modules/.bin/tsc --strict --skipLibCheck --target es2025 --module nodenext --types node --allowJs --noEmit test/runners/types.mts test/runners/vitest.spec.mts
}

# against RUNNER VERSION: tests the packed kit in a new project.
against() {
  project=$(mktemp -d)
  trap 'rm -rf "$project"' EXIT
  # MINIKAFKA_BIN takes precedence over the small program that stands in for the binary.
  package "$project" linux amd64 /usr/bin/env
  cd "$project"
  cp -R "$here/test" .
  echo '{}' >package.json
  npm install --save-dev --ignore-scripts "./minikafka-$version.tgz" "$1@$2"
  KIT_RUNNERS=$1 node test/runners.test.mjs
}

usage() {
  echo "usage: $0 setup | lint | test | package OUT linux|macos amd64|arm64 PROGRAM | verify OUT | against RUNNER VERSION | measure" >&2
  exit 2
}

case ${1:-}:$# in
  setup:1) setup ;;
  lint:1)
    stage lint
    eslint --config kit/eslint.config.mjs --max-warnings 0 kit example
    tsc -p kit/tsconfig.lint.json
    ;;
  test:1)
    stage test
    tsc -p kit --noCheck
    node --test kit/test/*.test.mjs
    cd example
    example
    explore
    ;;
  package:5) package "$2" "$3" "$4" "$5" ;;
  verify:2)
    shopt -s nullglob
    verify "$2"
    ;;
  against:3) against "$2" "$3" ;;
  measure:1)
    stage measure
    tsc -p kit --noCheck
    node kit/test/measure.mjs
    ;;
  *) usage ;;
esac
