# Chooses a URL's proxy as the rimrock command does. test/compat/outward/cases.json has the rules.
from __future__ import annotations

import re
from collections.abc import Mapping
from ipaddress import ip_address, ip_network
from urllib.parse import urlsplit

_LOOPBACK = r"(.*\.)?localhost|127(\.\d+){3}|::1"


def choose_proxy(url: str, variables: Mapping[str, str]) -> str | None:
    """The proxy's URL, including its password, or None for a direct connection."""

    def variable(name: str) -> str:
        return variables.get(name, "").strip() or variables.get(name.upper(), "").strip()

    target = urlsplit(url)
    named = variable(f"{target.scheme}_proxy") or variable("all_proxy")
    host = _plain(target.hostname or "")
    if not named or re.fullmatch(_LOOPBACK, host):
        return None
    port = target.port or (443 if target.scheme == "https" else 80)
    for entry in variable("no_proxy").replace(",", " ").split():
        # A bare IPv6 address has several colons, and no port.
        with_port = re.fullmatch(r"([^:]+|.*[]/].*):(\d+)", entry)
        pattern, only_port = with_port.groups() if with_port else (entry, port)
        if int(only_port) == port and _matches(host, _plain(pattern)):
            return None
    return named if "://" in named else f"http://{named}"


def _plain(host: str) -> str:
    return re.sub(r"[][]|\.$", "", host.lower())


def _matches(host: str, pattern: str) -> bool:
    if pattern.startswith("*"):
        return host.endswith(pattern[1:])
    try:
        return ip_address(host) in ip_network(pattern, strict=False)
    except ValueError:
        return f".{host}".endswith(f".{pattern.removeprefix('.')}")
