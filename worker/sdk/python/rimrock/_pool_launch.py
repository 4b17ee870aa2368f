# What a pool's worker is made of: its task, its program, and the files that it is sent.
from __future__ import annotations

import gzip
import io
import math
import os
import re
import shlex
import sys
import zipfile
from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import NamedTuple, cast

from . import messages as m
from ._client_files import Files, _archive
from ._pool_modules import is_installation
from ._pool_needs import Needs
from ._pool_parts import LARGE_BYTES, Part, Parts, Segments, Writes

_PROGRAM = "rimrock-worker.zip"
# The package has another name there, so that calls can import their own `rimrock`.
_MAIN = """import sys
if __name__ == "__main__" and sys.argv[1] == "call":
    from _rimrock._pool_call import serve
    serve(int(sys.argv[2]))
elif __name__ == "__main__":
    from _rimrock._pool_worker import Worker
    Worker(float(sys.argv[1])).run()
"""
# Numerical libraries start a thread for each core of the machine. Most follow the first variable.
_THREAD_VARIABLES = (
    "OMP_NUM_THREADS",
    "NUMBA_NUM_THREADS",
    "POLARS_MAX_THREADS",
    "RAYON_NUM_THREADS",
    "VECLIB_MAXIMUM_THREADS",
    "LOKY_MAX_CPU_COUNT",
)


@dataclass(frozen=True)
class Launch:
    name: str
    role: str
    resources: dict[str, float]
    needs: Needs
    python: str
    #: The master is on this machine, so an agent may have this program's environment too.
    tries_own_python: bool
    env: Mapping[str, str]
    max_workers: int
    worker_seconds: float
    silence_seconds: float

    def __post_init__(self) -> None:
        numbers = {
            it: getattr(self, it) for it in ("max_workers", "worker_seconds", "silence_seconds")
        }
        for name, value in {**self.resources, **numbers}.items():
            if not 0 < value < math.inf:
                raise ValueError(f"{name} must be greater than 0 and finite, not {value}")
        if not all(isinstance(it, str) for it in [*self.env, *self.env.values()]):
            raise TypeError("the names and values in env must be strings")

    def task(self, task_id: str, resources: list[m.Resource]) -> m.NewTask:
        threads = dict.fromkeys(_THREAD_VARIABLES, str(max(1, int(self.resources["cpus"]))))
        variables: list[m.EnvironmentVariable] = [
            {"name": name, "value": value} for name, value in {**threads, **self.env}.items()
        ]
        executor: m.ExecutorInfo = {
            "executor_id": {"value": task_id},
            "command": {
                "value": self._command(),
                "uris": [{"value": _program(), "output_file": _PROGRAM, "extract": False}],
                "environment": {"variables": variables},
            },
        }
        if self.needs.image:
            image: m.Image = {"type": "DOCKER", "docker": {"name": self.needs.image}}
            executor["container"] = {"type": "MESOS", "mesos": {"image": image}}
        task: m.NewTask = {"name": self.name, "task_id": task_id, "resources": resources}
        task["executor"] = executor
        self.needs.apply(task)
        return task

    def _command(self) -> str:
        arguments = f"{_PROGRAM} {self.silence_seconds}"
        usual = f"exec {shlex.quote(self.python)} {arguments}"
        if not self.tries_own_python:
            return f'cd "$MESOS_SANDBOX" && {usual}'
        own = shlex.quote(sys.executable)
        check = shlex.quote(f"import sys; sys.exit(sys.version != {sys.version!r})")
        installed = shlex.quote(os.pathsep.join(_added_installations()))
        path = "" if "PYTHONPATH" in self.env or installed == "''" else f"PYTHONPATH={installed} "
        return (
            f'cd "$MESOS_SANDBOX" && if {own} -S -c {check} 2>/dev/null; '
            f"then {path}exec {own} {arguments}; else {usual}; fi"
        )

    def claim(self, claim_id: str, count: int) -> m.Claim:
        # A `count` above one would be reported as too large on a cluster that has room for fewer.
        claim = {
            "id": claim_id,
            "name": self.name,
            "role": self.role,
            "resources": self.resources,
            "backlog": count - 1,
        }
        return cast(m.Claim, {**claim, **self.needs.claim_fields()})


class Setup(NamedTuple):
    """What each worker gets before its first call. `parts` keeps the parts that `settings` name."""

    settings: dict[str, object]
    parts: list[Part]


def _added_installations() -> list[str]:
    """The folders with packages that the interpreter would not find by itself."""
    folders = [os.path.abspath(it) for it in sys.path if it]
    own = (sys.prefix + os.sep, sys.base_prefix + os.sep)
    return [it for it in folders if not it.startswith(own) and is_installation(it)]


def pack(files: Files, parts: Parts, kept: list[Part]) -> Segments:
    writes = Writes()
    writes.write(gzip.compress(_archive(files), 1))
    return writes.segments("the archive of `files`", LARGE_BYTES, parts.keeper(kept))


@cache
def _program() -> str:
    """A `data:` URI with the worker's module, and those that it imports from this package."""
    buffer, modules = io.BytesIO(), ["_pool_worker", "_pool_call"]
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("__main__.py", _MAIN)
        archive.writestr("_rimrock/__init__.py", "")
        for module in modules:
            source = Path(__file__).with_name(f"{module}.py").read_text("utf-8")
            archive.writestr(f"_rimrock/{module}.py", source)
            imported = re.findall(r"^ *from \.(?: import )?(\w+)", source, re.MULTILINE)
            modules.extend(sorted(set(imported) - set(modules)))
    return f"data:application/zip;base64,{b64encode(buffer.getvalue()).decode()}"
