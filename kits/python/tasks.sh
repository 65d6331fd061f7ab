#!/usr/bin/env bash
# The tasks of the Python kit: ../README.md.
set -euo pipefail
kit=$(cd "$(dirname "$0")" && pwd)
repo=$(cd "$kit/../.." && pwd)
example=$repo/examples/python
mkdir -p "${KIT_WORK:=$repo/target/kits/python}"
work=$(cd "$KIT_WORK" && pwd)
bin=$work/venv/bin
path=$kit/src
export PYTHONPYCACHEPREFIX=$work/pycache PIP_DISABLE_PIP_VERSION_CHECK=1

# The kit runs from its source, so the plugin is named here. `verify` tests its entry point.
run_pytest() {
  PYTHONPATH=$path PYTEST_PLUGINS=minikafka.pytest_plugin PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 \
    "$bin/python" -m pytest -q -p no:cacheprovider --basetemp "$work/tmp" "$@"
}

case ${1:-} in
  setup)
    wanted=$(python3 -VV && cat "$kit/requirements.txt" "$example/requirements.txt")
    [ "$wanted" != "$(cat "$work/venv/installed" 2>/dev/null)" ] || exit 0
    python3 -m venv --clear "$work/venv"
    "$bin/pip" install -q -r "$kit/requirements.txt" -r "$example/requirements.txt"
    echo "$wanted" >"$work/venv/installed"
    ;;
  lint)
    "$bin/ruff" check -q --no-cache --config "$kit/pyproject.toml" "$kit" "$example"
    "$bin/ruff" format -q --no-cache --config "$kit/pyproject.toml" --diff "$kit" "$example"
    "$bin/mypy" --strict --cache-dir "$work/mypy" "$kit/src/minikafka" "$kit/backend" "$example"/*.py
    ;;
  test)
    shift
    unset MINIKAFKA_URL
    run_pytest -c "$kit/pyproject.toml" -p pytester -W error "$kit/tests" "$example" "$@"
    ;;
  package)
    case $3-$4 in
      linux-amd64) target=x86_64-unknown-linux-musl ;;
      linux-arm64) target=aarch64-unknown-linux-musl ;;
      macos-amd64) target=x86_64-apple-darwin ;;
      macos-arm64) target=aarch64-apple-darwin ;;
      *) echo "$3 $4: the wheels are for linux and macos, on amd64 and arm64" >&2; exit 2 ;;
    esac
    out=$(mkdir -p "$2" && cd "$2" && pwd)
    # maturin moves the file that it is given.
    mkdir -p "$work/package"
    install -m 755 "$5" "$work/package/minikafka"
    # The program for Linux is static, so one wheel serves glibc and musl. maturin allows both tags only for a musl target.
    if [ "$3" = linux ]; then set -- --compatibility manylinux_2_17 musllinux_1_1; else set --; fi
    cd "$kit"
    CARGO=$kit/cargo-prebuilt.sh PROGRAM=$work/package/minikafka MANIFEST=$repo/node/Cargo.toml \
      MATURIN_NO_MISSING_BUILD_BACKEND_WARNING=1 \
      "$bin/maturin" build --target "$target" --target-dir "$work/package/target" --auditwheel skip --out "$out" "$@"
    ;;
  verify)
    out=$(cd "$2" && pwd)
    project=$(mktemp -d)
    trap 'rm -rf "$project"' EXIT
    unset MINIKAFKA_BIN MINIKAFKA_URL PYTHONPATH PYTHONPYCACHEPREFIX
    cp "$example"/*.py "$example/requirements.txt" "$project"
    cd "$project"
    python3 -m venv .venv
    .venv/bin/pip install -q -r requirements.txt
    .venv/bin/pip install -q --no-index --no-cache-dir --only-binary :all: --find-links "$out" minikafka
    .venv/bin/minikafka --version
    .venv/bin/pytest -q
    ;;
  against)
    # The version is installed beside the common environment, and precedes it on the path.
    rm -rf "$work/against"
    "$bin/pip" install -q --no-deps --target "$work/against" "${2:?LIBRARY}==${3:?VERSION}"
    path=$work/against:$path
    unset MINIKAFKA_URL
    [ "$(PYTHONPATH=$path "$bin/python" -c "import $2; print($2.__version__)")" = "$3" ]
    run_pytest -c "$kit/pyproject.toml" -p pytester -W error "$kit"/tests/test_{plugin,explore,recipes}.py "$example"
    ;;
  measure)
    run_pytest -c "$kit/pyproject.toml" "$kit/measure"
    ;;
  *) echo "usage: $0 setup | lint | test | package OUT OS ARCH PROGRAM | verify OUT | against LIBRARY VERSION | measure" >&2; exit 2 ;;
esac
