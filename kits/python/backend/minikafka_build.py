"""The build backend. It packages the binary that MINIKAFKA_BIN names, or else lets maturin compile one."""

import hashlib
import os
import re
import shutil
import subprocess
import sysconfig
import tomllib
import warnings
from base64 import urlsafe_b64encode
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from typing import Any, NoReturn
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

import maturin  # type: ignore[import-untyped]

_KIT = Path(__file__).resolve().parents[1]
_SOURCE = _KIT / "src"
_VERSION = re.findall(r'^VERSION = "(.*)"', (_SOURCE / "minikafka/_program.py").read_text("utf-8"), re.MULTILINE)[0]


def __getattr__(hook: str) -> object:
    """pip skips the optional hooks that a backend lacks. Those of maturin would run cargo, or download it."""
    program = _existing_program()
    if program is None or hook == "build_sdist":
        delegate = getattr(maturin, hook)
        return delegate if not callable(delegate) or _has_server_source() else partial(_refuse, hook)
    if hook in ("build_wheel", "build_editable"):
        return partial(_build, program, hook == "build_editable")
    raise AttributeError(hook)


def _has_server_source() -> bool:
    """False for a copy of the kit's folder. In a source distribution, maturin has adjusted the path."""
    manifest: str = _pyproject()["tool"]["maturin"]["manifest-path"]
    return (_KIT / manifest).is_file()


def _refuse(hook: str, *arguments: object, **options: object) -> NoReturn:
    """maturin would first download Rust, and then complain about a missing Cargo.toml."""
    problem = f"{_KIT} is outside a clone of minikafka, so it lacks the source of the server."
    if hook.endswith("sdist"):
        raise SystemExit(f"error: {problem} Build the source distribution in a clone.")
    name = os.environ.get("MINIKAFKA_BIN")
    remedy = "Set MINIKAFKA_BIN to the absolute path of a minikafka binary" + (f", which {name} is not" if name else "")
    raise SystemExit(f"error: {problem} {remedy}. Or install from kits/python of a whole clone, which needs Rust.")


def _pyproject() -> dict[str, Any]:
    return tomllib.loads((_KIT / "pyproject.toml").read_text("utf-8"))


@cache
def _existing_program() -> Path | None:
    name = os.environ.get("MINIKAFKA_BIN")
    if not name:
        return None

    with suppress(OSError):
        path = shutil.which(name) or name
        version = subprocess.run([path, "--version"], stdin=subprocess.DEVNULL, capture_output=True, check=False)
        # As when it starts a cluster, the kit accepts the binary of any release.
        if version.stdout.startswith(b"minikafka "):
            return Path(path)

    # The variable may be meant for the tests, and name a file that a later step builds.
    if _has_server_source():
        warnings.warn(f"MINIKAFKA_BIN={name} is not the absolute path of minikafka; compiling it.", stacklevel=1)
    return None


def _build(
    program: Path,
    is_editable: bool,
    wheel_directory: str,
    config_settings: object = None,
    metadata_directory: object = None,
) -> str:
    stem = f"minikafka-{_VERSION}"
    tag = "py3-none-" + re.sub(r"[-.]", "_", sysconfig.get_platform())

    files = {f"{stem}.data/scripts/minikafka": program.read_bytes()}
    if is_editable:
        files["minikafka.pth"] = os.fsencode(_SOURCE)
    else:
        modules = [*_SOURCE.glob("minikafka/**/*.py"), _SOURCE / "minikafka/py.typed"]
        files |= {path.relative_to(_SOURCE).as_posix(): path.read_bytes() for path in modules}
    files |= {f"{stem}.dist-info/{name}": data for name, data in _metadata(tag).items()}

    record = f"{stem}.dist-info/RECORD"
    lines = [f"{name},sha256={_digest(data)},{len(data)}\n" for name, data in files.items()]
    files[record] = "".join([*lines, f"{record},,\n"]).encode()

    wheel = f"{stem}-{tag}.whl"
    with ZipFile(Path(wheel_directory, wheel), "w") as archive:
        for name, data in files.items():
            entry = ZipInfo(name)
            entry.external_attr = (0o100755 if ".data/scripts/" in name else 0o100644) << 16
            archive.writestr(entry, data, ZIP_DEFLATED, compresslevel=1)
    return wheel


def _metadata(tag: str) -> dict[str, bytes]:
    """The files of the dist-info directory, apart from RECORD."""
    project = _pyproject()["project"]
    licenses = [
        path.relative_to(_KIT).as_posix()
        for pattern in project["license-files"]
        for path in _KIT.glob(pattern)
        # In a copy of the kit's folder, the links to the repository's root may be broken.
        if path.is_file()
    ]

    texts = {
        "METADATA": [
            "Metadata-Version: 2.4",
            f"Name: {project['name']}",
            f"Version: {_VERSION}",
            f"Summary: {project['description']}",
            f"Requires-Python: {project['requires-python']}",
            f"License-Expression: {project['license']}",
            *(f"License-File: {name}" for name in licenses),
            *(f"Classifier: {classifier}" for classifier in project["classifiers"]),
        ],
        "WHEEL": ["Wheel-Version: 1.0", "Generator: minikafka_build", "Root-Is-Purelib: false", f"Tag: {tag}"],
        "entry_points.txt": [
            "[pytest11]",
            *(f"{name} = {module}" for name, module in project["entry-points"]["pytest11"].items()),
        ],
    }
    files = {name: "".join(f"{line}\n" for line in lines).encode() for name, lines in texts.items()}
    return files | {f"licenses/{name}": (_KIT / name).read_bytes() for name in licenses}


def _digest(data: bytes) -> str:
    return urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")
