# Finds and reads the program's own modules: those that are not installed in its environment.
from __future__ import annotations

import dis
import os
import re
import sys
import time
from collections.abc import Iterator
from functools import lru_cache
from importlib.util import find_spec
from pathlib import Path
from types import CodeType
from typing import NamedTuple

from ._client_files import _ignored_in
from ._connection import log

# A larger file in a package is probably a data set or a model, which `files` can send.
_DATA_BYTES_MAX = 1 << 20
_IMPORT = re.compile(
    rb"""(?:^|[;:])[ \t]*(?:from[ \t]+(\w+)|import[ \t]+([\w., \t]+))|import_module\(["'](\w+)""",
    re.MULTILINE,
)


class _File(NamedTuple):
    stamp: tuple[int, int]
    content: bytes
    #: The `__spec__` of its module when it was read. A reload replaces that.
    spec: object


class LocalModule:
    """A top-level module, or a whole package."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self.folder = str(path.parent)
        self._files: dict[str, _File] = {}
        self._reported: set[tuple[str, tuple[int, int]]] = set()
        self._review_at = 0.0
        self._ignored = {path / it for it in _ignored_in(path)}

    def contents(self) -> dict[str, bytes]:
        """By path within `folder`."""
        return {name: it.content for name, it in self._files.items()}

    def imports(self) -> set[str]:
        sources = [it.content for name, it in self._files.items() if name.endswith(".py")]
        lines = [b"".join(it) for source in sources for it in _IMPORT.findall(source)]
        return {it.decode() for line in lines for it in re.findall(rb"(?:^|,)\s*(\w+)", line)}

    def review(self) -> bool:
        """Reads what is new, or was edited and reloaded. Returns whether there was any."""
        started_at, has_changed = time.monotonic(), False
        if started_at < self._review_at and not any(map(self._is_reloaded, self._files)):
            return False
        for path, stamp in self._listing():
            name = path.relative_to(self.folder).as_posix()
            known, spec = self._files.get(name), _spec_of(name)
            if known and known.stamp == stamp:
                self._files[name] = known._replace(spec=spec)
            elif known and spec is not None and spec is known.spec:
                self._report_edit(name, stamp)
            else:
                self._files[name], has_changed = _File(stamp, path.read_bytes(), spec), True
        # A series of calls must not spend its time here.
        self._review_at = started_at + min(20 * (time.monotonic() - started_at), 1.0)
        return has_changed

    def _is_reloaded(self, name: str) -> bool:
        return _spec_of(name) is not self._files[name].spec

    def _listing(self) -> Iterator[tuple[Path, tuple[int, int]]]:
        # A folder without `__init__.py` may be anything, such as a project with its keys.
        has_data = (self._path / "__init__.py").exists()
        pending = [self._path]
        for path in pending:
            if path.is_dir():
                found = sorted(it for it in path.iterdir() if it not in self._ignored)
                pending += [it for it in found if not it.name.startswith((".", "__pycache__"))]
            elif path.is_file():
                status = path.stat()
                if path.suffix == ".py" or (has_data and status.st_size <= _DATA_BYTES_MAX):
                    yield path, (status.st_mtime_ns, status.st_size)

    def _report_edit(self, name: str, stamp: tuple[int, int]) -> None:
        if (name, stamp) not in self._reported:
            self._reported.add((name, stamp))
            log.warning(
                "%s was edited after this program imported it. Calls use the earlier version until "
                "you run: importlib.reload(%s)",
                *(name, _module_of(name)),
            )


def find_local(name: str) -> LocalModule | None:
    """None for an installed module, and for a package with compiled code, which is not portable."""
    try:
        spec = find_spec(name)
    except (ImportError, ValueError):
        return None
    places = list(spec.submodule_search_locations or [spec.origin or ""]) if spec else []
    path = Path(places[0]).absolute() if len(places) == 1 else None
    if not path or path.stem != name or not path.exists() or is_installation(str(path.parent)):
        return None
    is_source = path.suffix == ".py" or (path.is_dir() and not any(_compiled_in(path)))
    return LocalModule(path) if is_source else None


@lru_cache(maxsize=256)
def is_installation(folder: str) -> bool:
    library = os.path.dirname(os.__file__)
    is_usual = os.path.basename(folder) in ("site-packages", "dist-packages", "lib-dynload")
    return is_usual or folder == library or any(Path(folder).glob("*.dist-info"))


@lru_cache(maxsize=1024)
def imports_in(code: CodeType) -> frozenset[str]:
    """The top-level modules that a function imports when it runs."""
    own = {it.argval for it in dis.get_instructions(code) if it.opname == "IMPORT_NAME"}
    if "import_module" in code.co_names:
        own.update(it for it in code.co_consts if isinstance(it, str))
    inner = [imports_in(it) for it in code.co_consts if isinstance(it, CodeType)]
    return frozenset(it.partition(".")[0] for it in own if it).union(*inner)


def _compiled_in(package: Path) -> Iterator[Path]:
    return (it for it in package.rglob("*") if it.suffix in (".so", ".pyd"))


def _module_of(name: str) -> str:
    return name.removesuffix(".py").removesuffix("/__init__").replace("/", ".")


def _spec_of(name: str) -> object:
    return getattr(sys.modules.get(_module_of(name)), "__spec__", None)
