# The master ignores what it does not know, as Mesos does, so a misspelled field would vanish.
# This only warns, because the field may be harmless, or the master newer than the package.
from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from typing import Any, Literal, get_args, get_origin, get_type_hints

from ._connection import log

_fields_of = cache(get_type_hints)


def warn_of_unknown(message: object, kind: Any, name: str) -> None:
    """`kind` is a type of `rimrock.messages`, and `name` is what the warning calls the message."""
    for what in _unknown(message, kind, name):
        _warn_once(what)


@cache
def _warn_once(what: str) -> None:
    log.warning("unknown %s has no effect, unless the cluster is newer than this package", what)


def _unknown(value: object, kind: Any, path: str) -> Iterator[str]:
    origin = get_origin(kind)
    if origin is list:
        for each in value if isinstance(value, (list, tuple)) else [value]:
            yield from _unknown(each, get_args(kind)[0], path)
    elif origin is Literal and isinstance(value, str) and value not in get_args(kind):
        yield f"value '{value}' of {path}"
    elif origin is dict and isinstance(value, dict):
        for key, each in value.items():
            yield from _unknown(each, get_args(kind)[1], f"{path}.{key}")
    elif isinstance(value, dict) and hasattr(kind, "__total__"):
        fields = _fields_of(kind)
        for key, each in value.items():
            if key not in fields:
                yield f"field {path}.{key}"
            elif fields[key] not in (str, float, int, bool):
                yield from _unknown(each, fields[key], f"{path}.{key}")
