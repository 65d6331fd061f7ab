"""Installs the kit from its source with pip."""

import os
import runpy
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import maturin
import pytest

KIT = Path(__file__).parents[1]


def test_pip_installs_an_existing_binary_without_rust(pytester: pytest.Pytester) -> None:
    # A script is much smaller than the binary that it runs.
    script = pytester.path / "existing"
    script.write_text(f'#!/bin/sh\nexec {shlex.quote(os.path.abspath(os.environ["MINIKAFKA_BIN"]))} "$@"\n')
    script.chmod(0o755)
    prefix, without_rust = pytester.path / "prefix", {"PATH": str(pytester.mkdir("empty"))}

    pip = [sys.executable, "-m", "pip", "install", "--no-index", "--no-build-isolation", "--prefix", prefix, KIT]
    subprocess.run(pip, env={**os.environ, **without_rust, "PYTHONPATH": "", "MINIKAFKA_BIN": str(script)}, check=True)

    # Only the installed package can provide the plugin and the binary now.
    [packages] = prefix.glob("**/site-packages")
    pytester.makepyfile("def test_it(kafka): assert kafka.topic('orders').name == 'orders'")
    subprocess.run([sys.executable, "-m", "pytest"], env={**without_rust, "PYTHONPATH": str(packages)}, check=True)


def test_maturin_compiles_unless_a_matching_binary_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    def build_wheel() -> object:
        return runpy.run_path(str(KIT / "backend" / "minikafka_build.py"))["__getattr__"]("build_wheel")

    monkeypatch.delenv("MINIKAFKA_BIN")
    assert build_wheel() is maturin.build_wheel

    for wrong in str(KIT / "missing"), sys.executable:
        monkeypatch.setenv("MINIKAFKA_BIN", wrong)
        with pytest.warns(UserWarning, match="compiling it"):
            assert build_wheel() is maturin.build_wheel


def install_a_copy(directory: Path, binary: str, *options: str) -> subprocess.CompletedProcess[str]:
    """The copy has broken links to the license and the notices, as after `cp -R`."""
    copy = shutil.copytree(KIT, directory / "copy", symlinks=True)
    pip = [sys.executable, "-m", "pip", "install", "--no-index", "--no-build-isolation", "--prefix", str(directory)]
    env = {**os.environ, "PYTHONPATH": "", "MINIKAFKA_BIN": binary, "MATURIN_NO_INSTALL_RUST": "1"}
    return subprocess.run([*pip, *options, str(copy)], env=env, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("options", [(), ("--editable",)])
@pytest.mark.parametrize("binary", ["", "missing/minikafka"])
def test_a_copy_without_a_binary_names_the_variable(tmp_path: Path, binary: str, options: tuple[str, ...]) -> None:
    result = install_a_copy(tmp_path, binary, *options)
    assert result.returncode != 0
    assert "Set MINIKAFKA_BIN to the absolute path" in result.stderr
    assert binary in result.stderr
    assert "compiling it" not in result.stderr


def test_a_copy_installs_with_a_binary(tmp_path: Path) -> None:
    script = tmp_path / "existing"
    script.write_text(f'#!/bin/sh\nexec {shlex.quote(os.path.abspath(os.environ["MINIKAFKA_BIN"]))} "$@"\n')
    script.chmod(0o755)

    result = install_a_copy(tmp_path, str(script))
    assert result.returncode == 0, result.stderr
    assert subprocess.check_output([tmp_path / "bin" / "minikafka", "--version"]).startswith(b"minikafka ")
