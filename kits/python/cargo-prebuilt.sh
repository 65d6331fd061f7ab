#!/usr/bin/env bash
# The CARGO of `tasks.sh package`. Where maturin would compile, this names the finished PROGRAM in cargo's message format.
set -euo pipefail
[ "$1" = rustc ] || exec cargo "$@"
python3 - "$(cargo pkgid --locked --manifest-path "$MANIFEST")" <<'PYTHON'
import json, os, sys
program, manifest = os.environ["PROGRAM"], os.environ["MANIFEST"]
print(json.dumps({
    "reason": "compiler-artifact", "package_id": sys.argv[1], "manifest_path": manifest, "features": [], "fresh": True,
    "target": {"name": "minikafka", "kind": ["bin"], "crate_types": ["bin"], "src_path": "src/main.rs"},
    "profile": {"opt_level": "3", "debug_assertions": False, "overflow_checks": False, "test": False},
    "filenames": [program], "executable": program,
}))
PYTHON
