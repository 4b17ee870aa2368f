"""Chooses a proxy as the rimrock command does. test/compat/outward/cases.json has the rules."""

import binascii
import re
import socket

LOOPBACK = re.compile(r"((.*\.)?localhost|127(\.\d+){3}|::1)$")
# A bare IPv6 address has several colons, and no port.
WITH_PORT = re.compile(r"([^:]+|.*[]/].*):(\d+)$")


# Returns the proxy's URL, including its password, or None for a direct connection.
def choose_proxy(variables, scheme, host, port):
    def variable(name):
        return variables.get(name, "").strip() or variables.get(name.upper(), "").strip()

    named, host = variable(scheme + "_proxy") or variable("all_proxy"), _plain(host)
    if not named or LOOPBACK.match(host):
        return None
    for entry in variable("no_proxy").replace(",", " ").split():
        with_port = WITH_PORT.match(entry)
        pattern, only_port = with_port.groups() if with_port else (entry, port)
        if int(only_port) == port and _matches(host, _plain(pattern)):
            return None
    return named if "://" in named else "http://" + named


def _plain(host):
    return re.sub(r"[][]|\.$", "", host.lower())


def _matches(host, pattern):
    if pattern.startswith("*"):
        return host.endswith(pattern[1:])
    address, slash, length = pattern.partition("/")
    network, own = _bits(address), _bits(host)
    if not network:
        return ("." + host).endswith("." + re.sub(r"^\.", "", pattern))
    if len(own) != len(network) or (slash and not (length.isdigit() and int(length) <= len(own))):
        return False
    return own.startswith(network[: int(length)] if slash else network)


# Returns binary digits, or "" for anything but an address. Python 2.7 has no `ipaddress`.
def _bits(text):
    try:
        packed = socket.inet_pton(socket.AF_INET6 if ":" in text else socket.AF_INET, text)
    except (EnvironmentError, ValueError):
        return ""
    return bin(int(binascii.hexlify(packed), 16))[2:].zfill(8 * len(packed))
