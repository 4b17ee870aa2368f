# Scalars are compared in thousandths, as everywhere in Mesos, so that ten times 0.1 fits into 1.
from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from . import messages as m
from ._error import RimrockError


class Fit(NamedTuple):
    """A task's resources, the remainder for the next task, and the task's port numbers."""

    taken: list[m.Resource]
    rest: list[m.Resource]
    ports: list[int]


def take_resources(offered: Sequence[m.Resource], wanted: Mapping[str, float]) -> Fit | None:
    """Takes amounts such as `{"cpus": 0.5, "mem": 64, "ports": 2}`, or returns None."""
    missing = {}
    for name, amount in wanted.items():
        if not 0 <= amount < math.inf or (name == "ports" and amount % 1):
            raise RimrockError("INVALID_CALL", f"{amount} is not a valid amount of {name}")
        missing[name] = round(amount if name == "ports" else amount * 1000)
    fit = Fit([], [], [])
    # Reserved resources go first, which leaves the unreserved ones to other roles.
    for resource in sorted(offered, key=_is_unreserved):
        name = resource["name"]
        if not missing.get(name) or not _is_plain(resource):
            fit.rest.append(resource)
        else:
            take = _take_ports if name == "ports" else _take_scalar
            missing[name] -= take(resource, missing[name], fit)
    fit.ports.sort()
    return None if any(missing.values()) else fit


def _take_scalar(resource: m.Resource, most: int, fit: Fit) -> int:
    here = round(resource["scalar"]["value"] * 1000) if "scalar" in resource else 0
    taken = min(here, most)
    for resources, amount in ((fit.taken, taken), (fit.rest, here - taken)):
        if amount:
            resources.append({**resource, "scalar": {"value": amount / 1000}})
    return taken


def _take_ports(resource: m.Resource, most: int, fit: Fit) -> int:
    taken: list[m.ValueRange] = []
    rest: list[m.ValueRange] = []
    count = 0
    for span in resource.get("ranges", {}).get("range", []):
        begin, end = span["begin"], span["end"]
        cut = min(end + 1, begin + most - count)
        count += cut - begin
        fit.ports.extend(range(begin, cut))
        if cut > begin:
            taken.append({"begin": begin, "end": cut - 1})
        if cut <= end:
            rest.append({"begin": cut, "end": end})
    for resources, ranges in ((fit.taken, taken), (fit.rest, rest)):
        if ranges:
            resources.append({**resource, "ranges": {"range": ranges}})
    return count


def _is_unreserved(resource: m.Resource) -> bool:
    return not resource.get("reservations") and resource.get("role", "*") == "*"


def _is_plain(resource: m.Resource) -> bool:
    # A framework that uses any of these names them itself.
    special = {"revocable", "shared", "persistence", "volume", "source"}
    return special.isdisjoint([*resource, *resource.get("disk", {})])
