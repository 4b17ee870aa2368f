# Decides which cluster a client calls, and as whom, by the rules of the rimrock command:
# 1. Arguments win over variables, and variables over the current context.
# 2. What a context stores is sent only to its own deployment.
from __future__ import annotations

import json
import os
import re
import threading
import time
from base64 import urlsafe_b64decode
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Callable
from urllib.parse import urlsplit

from ._access import Access
from ._api import Api
from ._error import RimrockError
from ._http import Endpoint

_DEFAULT_MASTER = "http://127.0.0.1:5050"
_LOGIN_VARIABLES = {
    "token": "RIMROCK_TOKEN",
    "tokenFile": "RIMROCK_TOKEN_FILE",
    "principal": "RIMROCK_PRINCIPAL",
    "secret": "RIMROCK_PASSWORD",
}
_LOCK_STALE_SECONDS = 60

_Context = dict[str, Any]


def connect(
    master: str | None,
    context: str | None,
    cluster: str | None,
    token: str | Callable[[], str] | None,
) -> Endpoint:
    variables = {name: value for name, value in os.environ.items() if value}
    url, stored = _choose(master, context, cluster, variables)
    if context is not None:
        # The variables may belong to another deployment.
        for name in (*_LOGIN_VARIABLES.values(), "RIMROCK_HEADERS"):
            variables.pop(name, None)
    if "ca" in stored:
        variables.setdefault("RIMROCK_CA", stored["ca"])
    lines = variables.get("RIMROCK_HEADERS", "").splitlines()
    given = {line.partition(":")[0].strip().lower() for line in lines}
    kept = [f"{k}: {v}" for k, v in stored.get("headers", {}).items() if k.lower() not in given]
    variables["RIMROCK_HEADERS"] = "\n".join(lines + kept)

    def endpoint(token: str | Callable[[], str] | None) -> Endpoint:
        return Endpoint(url, "", Access(token, variables), variables)

    if token is not None or variables.keys() & _LOGIN_VARIABLES.values():
        return endpoint(token)
    if "issuer" in stored and "tokenFile" in stored:
        return endpoint(_SignOn(stored, endpoint).token)
    variables.update({name: stored[key] for key, name in _LOGIN_VARIABLES.items() if key in stored})
    return endpoint(None)


def _choose(
    master: str | None, name: str | None, cluster: str | None, variables: Mapping[str, str]
) -> tuple[str, _Context]:
    if master is not None and name is not None:
        raise RimrockError("INVALID_CALL", "pass either master or context, not both")
    contexts, current = _read_contexts(variables)
    url = variables.get("RIMROCK_MASTER") if master is None else master
    if name is None and url is None:
        name = variables.get("RIMROCK_CONTEXT")
    named = None if name is None else _named(contexts, name)
    if named:
        url = named["url"]
    elif url is None:
        url = _DEFAULT_MASTER if current is None else _named(contexts, current)["url"]
    url = url if re.match("https?://", url) else f"http://{url}"
    if cluster is not None:
        if not re.fullmatch("[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?", cluster):
            raise RimrockError("INVALID_CALL", f'"{cluster}" is not a valid cluster name')
        url = f"{_deployment(url)}/c/{cluster}"
    # The cluster's own context, else one of its deployment: the administrator's works in all.
    return url, named or min(
        (it for it in contexts if _deployment(it["url"]) == _deployment(url)),
        key=lambda it: (
            0 if _plain(it["url"]) == _plain(url) else 1 if _is_administrator(it) else 2,
            it["name"] != current,
        ),
        default={},
    )


def _read_contexts(variables: Mapping[str, str]) -> tuple[list[_Context], str | None]:
    folder = Path(variables.get("XDG_CONFIG_HOME", ""))
    if not folder.is_absolute():
        if "HOME" not in variables:
            return [], None
        folder = Path(variables["HOME"], ".config")
    path = folder / "rimrock" / "contexts.json"
    try:
        stored = json.loads(path.read_bytes())
        for it in stored["contexts"]:
            texts = {**it, "headers": it["name"] + it["url"], **it.get("headers", {})}
            "".join(texts.values())  # Raises unless all are strings.
        return stored["contexts"], stored.get("current")
    except (FileNotFoundError, NotADirectoryError):
        return [], None
    except OSError as error:
        raise RimrockError("INVALID_CALL", f"cannot read {path}: {error.strerror}") from error
    except (ValueError, LookupError, TypeError):
        hint = 'fix it, or delete it and run "rimrock login" again'
        # The cause could quote a secret.
        raise RimrockError("INVALID_CALL", f"{path} is not a valid contexts file: {hint}") from None


def _named(contexts: list[_Context], name: str) -> _Context:
    for context in contexts:
        if context["name"] == name:
            return context
    raise RimrockError("INVALID_CALL", f'there is no context "{name}": see: rimrock context list')


def _plain(url: str) -> str:
    try:
        scheme, address, path, *_ = urlsplit(url)
    except ValueError:
        return url  # Endpoint reports it.
    address = address.lower().removesuffix(":443" if scheme == "https" else ":80")
    return f"{scheme}://{address}{path.rstrip('/')}"


def _deployment(url: str) -> str:
    return re.sub("(?<!/)/c/[^/]+$", "", _plain(url))


def _is_administrator(context: _Context) -> bool:
    try:
        claims = json.loads(urlsafe_b64decode(context["token"].split(".")[1] + "=="))
        return bool(claims["kind"] == "admin")
    except (ValueError, LookupError, TypeError):
        return False


class _SignOn:
    """Keeps the token of `rimrock login --issuer` fresh, in the file that commands use too."""

    def __init__(self, context: _Context, endpoint: Callable[[str], Endpoint]) -> None:
        self._context = context
        self._endpoint = endpoint
        self._lock = threading.Lock()
        self._token = ""
        self._until = 0.0

    def token(self) -> str:
        with self._lock:
            if time.time() >= self._until:
                try:
                    self._refresh(Path(self._context["tokenFile"]))
                except (RimrockError, OSError) as error:
                    if isinstance(error, RimrockError) and error.code != "UNAUTHENTICATED":
                        raise
                    login = "rimrock login {url} --issuer {issuer}".format(**self._context)
                    message = f"{error}. To sign in, run: {login}"
                    raise RimrockError("UNAUTHENTICATED", message, 401) from error
            return self._token

    def _refresh(self, file: Path) -> None:
        with _locked(Path(f"{file}.lock")):
            api = Api(self._endpoint(file.read_text()))
            session = api.call("POST", "/session/token")
            api.close()
            partial = Path(f"{file}.{os.getpid()}")
            partial.touch(0o600)
            partial.write_text(session["token"])
            partial.replace(file)
        self._token, self._until = session["token"], time.time() + session["refresh_in"]


@contextmanager
def _locked(lock: Path) -> Iterator[None]:
    """Programs run in parallel, but a provider may accept a refresh token only once."""
    while True:
        with suppress(FileExistsError), lock.open("x") as created:
            created.write(str(os.getpid()))
            break
        if _is_abandoned(lock):
            lock.unlink(missing_ok=True)
        time.sleep(0.02)
    try:
        yield
    finally:
        lock.unlink(missing_ok=True)


def _is_abandoned(lock: Path) -> bool:
    try:
        # The file is empty for a moment. On Windows, any signal would end the process.
        with suppress(ValueError, PermissionError):
            if os.name == "posix":
                os.kill(int(lock.read_text()), 0)
        return time.time() - lock.stat().st_mtime > _LOCK_STALE_SECONDS
    except (ProcessLookupError, FileNotFoundError) as error:
        return isinstance(error, ProcessLookupError)
