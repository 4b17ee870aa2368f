# What a pool's worker is made of: its task, its program, and the files that it is sent.
from __future__ import annotations

import gzip
import io
import math
import re
import shlex
import zipfile
from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from . import messages as m
from ._client_files import Files, _archive
from ._pool_call import check_size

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


@dataclass(frozen=True)
class Launch:
    name: str
    role: str
    resources: dict[str, float]
    image: str | None
    python: str
    env: Mapping[str, str]
    archives: list[bytes]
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
        line = shlex.join([self.python, _PROGRAM, str(self.silence_seconds)])
        variables: list[m.EnvironmentVariable] = [
            {"name": name, "value": value} for name, value in self.env.items()
        ]
        executor: m.ExecutorInfo = {
            "executor_id": {"value": task_id},
            "command": {
                "value": f'cd "$MESOS_SANDBOX" && exec {line}',
                "uris": [{"value": _program(), "output_file": _PROGRAM, "extract": False}],
                "environment": {"variables": variables},
            },
        }
        if self.image:
            image: m.Image = {"type": "DOCKER", "docker": {"name": self.image}}
            executor["container"] = {"type": "MESOS", "mesos": {"image": image}}
        return {"name": self.name, "task_id": task_id, "resources": resources, "executor": executor}

    def claim(self, claim_id: str, count: int) -> m.Claim:
        # A `count` above one would be reported as too large on a cluster that has room for fewer.
        return {
            "id": claim_id,
            "name": self.name,
            "role": self.role,
            "resources": self.resources,
            "backlog": count - 1,
            "abilities": ["mesos", "images"] if self.image else ["mesos"],
        }


def mebibytes(size: str | float) -> float:
    parts = re.fullmatch(r"(\d+(?:\.\d+)?) ?(?:([MGT])(?:I?B?))?", str(size).upper())
    if not parts:
        raise ValueError(f"mem must be a size such as '512M' or '4G', not {size!r}")
    return float(parts[1]) * (1 << 10 * "MGT".index(parts[2] or "M"))


def pack(files: Files) -> bytes:
    archive = gzip.compress(_archive(files), 3)
    check_size("the archive of `files`", len(archive))
    return archive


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
