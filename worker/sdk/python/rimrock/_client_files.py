# Packs local files into one archive, which a task's agent unpacks into the sandbox.
from __future__ import annotations

import gzip
import io
import logging
import os
import posixpath
import subprocess
import tarfile
from base64 import b64encode
from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import Any, Callable, Union

from ._error import RimrockError

_Path = Union[str, "os.PathLike[str]"]
Files = Union[Sequence[_Path], Mapping[str, Union[_Path, bytes]]]

_INLINE_BYTES = 1 << 20
_TOTAL_BYTES = 1 << 30
_PART_BYTES = 8_000_000
# Fixed, so that the same content is the same definition. Zip files cannot hold an earlier year.
_MODIFIED_1980 = 315619200


def packed(
    files: Files, call: Callable[..., Any] | None = None, role: str | None = None
) -> dict[str, Any]:
    """Returns an entry of a definition's `files`. With `call`, it uploads a large archive."""
    tar = _archive(files)
    digest = _digest(tar)
    entry = {"name": f".rimrock-files/{digest[7:39]}.tgz", "extract": True}
    parts = [
        gzip.compress(tar[at : at + _PART_BYTES], 6, mtime=0)
        for at in range(0, len(tar), _PART_BYTES)
    ]
    if call is None or sum(map(len, parts)) <= _INLINE_BYTES:
        return {**entry, "base64": b64encode(b"".join(parts)).decode()}
    blob = {"role": role, "digest": digest}
    for missing in call("POST", "/blobs/check", {"role": role}, {"digests": [digest]})["missing"]:
        names = list(map(_digest, parts))
        for name, part in zip(names, parts):
            if name not in missing["parts"]:
                call("PUT", "/blobs/part", {**blob, "part": name}, part)
        # Only the response to the last step is empty.
        while call("POST", "/blobs/commit", blob, {"parts": names, "layers": [], "inSteps": True}):
            pass
    return {**entry, "digest": digest}


def _archive(files: Files) -> bytes:
    if isinstance(files, (str, os.PathLike)):
        raise TypeError(f"files must be a list or a dictionary, such as [{str(files)!r}]")
    named: list[tuple[str, _Path | bytes]] = (
        list(files.items())
        if isinstance(files, Mapping)
        else [(os.path.basename(os.path.normpath(path)), path) for path in files]
    )
    buffer = io.BytesIO()
    seen: set[str] = set()
    ignored: set[str] = set()

    def checked(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        entry.name = posixpath.normpath(entry.name)
        last = posixpath.basename(entry.name)
        is_hidden = last.startswith(".") or last == "__pycache__"
        if entry.name != name and (is_hidden or entry.name in ignored):
            return None
        if entry.isdev():
            raise _refused(f"{entry.name} is a pipe or a device")
        if entry.issym() and _leaves(posixpath.relpath(entry.name, name), entry.linkname):
            raise _refused(
                f"the link {entry.name} points outside its folder; name its target instead"
            )
        if entry.name in seen and not entry.isdir():
            raise _refused(f"two files are named {entry.name}")
        if entry.name.split("/")[0] in ("stdout", "stderr"):
            raise _refused(f"the name {entry.name} is reserved for the logs")
        if buffer.tell() + entry.size > _TOTAL_BYTES:
            raise _refused(f"with {entry.name}, they exceed the limit of 1 GB")
        seen.add(entry.name)
        entry.mode = 0o755 if entry.mode & 0o100 else 0o644
        entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
        entry.mtime = _MODIFIED_1980
        return entry

    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for given, source in named:
            name = posixpath.normpath(given)
            if name.split("/")[0] in ("", ".."):
                raise _refused(f"{given} is not a relative path inside the sandbox")
            if isinstance(source, bytes):
                entry = tarfile.TarInfo(name)
                entry.size = len(source)
                checked(entry)
                tar.addfile(entry, io.BytesIO(source))
            else:
                ignored = {posixpath.normpath(f"{name}/{it}") for it in _ignored_in(source)}
                tar.add(os.path.realpath(source), name, filter=checked)
    return buffer.getvalue()


def _ignored_in(folder: _Path) -> list[str]:
    """What git ignores below a folder, which often includes keys. An ignored folder is sent whole."""
    if not os.path.isdir(folder):
        return []
    words = ["git", "ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"]
    try:
        check = ["git", "check-ignore", "-q", "."]
        if subprocess.run(check, cwd=folder, capture_output=True, check=False).returncode == 0:
            return []
        listed = subprocess.run(words, cwd=folder, capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        if os.path.exists(os.path.join(folder, ".gitignore")):
            message = "git cannot read %s, so the files in its .gitignore are sent too"
            logging.getLogger("rimrock").warning(message, folder)
        return []
    return os.fsdecode(listed).split("\0")[:-1]


def _leaves(link: str, target: str) -> bool:
    path = posixpath.normpath(posixpath.join(posixpath.dirname(link), target))
    return path.split("/")[0] in ("", "..")


def _digest(content: bytes) -> str:
    return f"sha256:{sha256(content).hexdigest()}"


def _refused(problem: str) -> RimrockError:
    return RimrockError("INVALID_CALL", f"files: {problem}")
