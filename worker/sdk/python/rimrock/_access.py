# Credentials, extra headers and trusted authorities, from the same variables as the rimrock
# command reads. No message quotes a secret.
from __future__ import annotations

import os
import re
import ssl
from base64 import b64encode
from collections.abc import Mapping
from pathlib import Path
from typing import Callable

from ._error import RimrockError

_RESERVED = "accept|authorization|connection|content-.*|expect|host|transfer-encoding|upgrade"
# Trusts an issuing CA without its root, as curl does. Python 3.9 has no name for this flag.
_PARTIAL_CHAIN = 0x80000


class Access:
    def __init__(self, token: str | Callable[[], str] | None, variables: Mapping[str, str]) -> None:
        self._headers = _parse_headers(variables.get("RIMROCK_HEADERS", ""))
        self._token = self._use_variables(variables) if token is None else token
        if isinstance(self._token, str):
            self._headers["authorization"] = _bearer(self._token)
        self.tls = _trust(variables.get("RIMROCK_CA"))

    def headers(self) -> dict[str, str]:
        if not callable(self._token):
            return self._headers
        try:
            return {**self._headers, "authorization": _bearer(self._token())}
        except Exception as error:
            if isinstance(error, RimrockError) and error.code == "UNAUTHENTICATED":
                raise  # A single sign-on has ended, so waiting cannot help.
            raise RimrockError("UNAVAILABLE", f"cannot get a token: {error}") from error

    def _use_variables(self, variables: Mapping[str, str]) -> str | Callable[[], str] | None:
        names = ("TOKEN", "TOKEN_FILE", "PRINCIPAL", "PASSWORD")
        token, file, principal, password = (variables.get(f"RIMROCK_{name}") for name in names)
        if sum(map(bool, (token, file, principal))) > 1 or bool(principal) != bool(password):
            choices = "RIMROCK_TOKEN, RIMROCK_TOKEN_FILE, and RIMROCK_PRINCIPAL"
            raise RimrockError("INVALID_CALL", f"set only one of {choices} with RIMROCK_PASSWORD")
        if principal:
            pair = os.fsencode(f"{principal}:{password}")
            self._headers["authorization"] = f"Basic {b64encode(pair).decode()}"
        return _TokenFile(Path(file)).read if file else token or None


class _TokenFile:
    def __init__(self, path: Path) -> None:
        self._path = path
        self._token = ""
        self.read()

    def read(self) -> str:
        try:
            token = self._path.read_text("latin-1")
            _bearer(token)
            self._token = token
        except (OSError, RimrockError) as error:
            # Later, the file may be in the middle of being replaced.
            if not self._token:
                message = f"cannot use RIMROCK_TOKEN_FILE: {error}"
                raise RimrockError("INVALID_CALL", message) from error
        return self._token


def _bearer(token: str) -> str:
    if not re.fullmatch("[!-~]+", token.strip()):
        raise RimrockError("INVALID_CALL", "the token is empty, or contains invalid characters")
    return f"Bearer {token.strip()}"


def _parse_headers(text: str) -> dict[str, str]:
    headers = {}
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if not line or line.startswith("#"):
            continue
        where = f"RIMROCK_HEADERS: line {number}"
        header = re.fullmatch(r"([\w!#$%&'*+.^`|~-]+):\s*([\t -~]+)", line, re.ASCII)
        if not header:
            raise RimrockError("INVALID_CALL", f"{where} is not in the form 'Name: value'")
        name = header[1].lower()
        if re.fullmatch(_RESERVED, name):
            raise RimrockError("INVALID_CALL", f"{where} sets {name}, which is reserved")
        headers[name] = header[2]
    return headers


def _trust(ca_file: str | None) -> ssl.SSLContext | None:
    if not ca_file:
        return None
    context = ssl.create_default_context()
    # Python 3.13 rejects many private authorities that the rimrock command accepts.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.verify_flags |= _PARTIAL_CHAIN
    try:
        context.load_verify_locations(ca_file)
    except OSError as error:
        raise RimrockError("INVALID_CALL", f"cannot use RIMROCK_CA {ca_file}: {error}") from error
    return context
