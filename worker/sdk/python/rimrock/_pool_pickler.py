# Pickles functions and arguments for the workers.
#
# cloudpickle gives each function of a script its own copy of its globals. Here, each global and
# each local module is an entry of a table instead, with a version. A worker keeps one `__main__`,
# and loads an entry only if its version is new (`_pool_call.py`).
from __future__ import annotations

import functools
import pickle
import threading
import time
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path
from types import BuiltinFunctionType, CodeType, FunctionType, ModuleType
from typing import Any

import cloudpickle  # type: ignore[import-not-found,import-untyped,unused-ignore]

from ._pool_call import MODULE_PREFIX, cached, load_global, main_globals
from ._pool_future import Pickled
from ._pool_modules import LocalModule, find_local, imports_in
from ._pool_parts import Part, Parts, Segments, Writes, key_of

_INLINE_BYTES = 64 << 10
# An entry may go with every call, so only its key should.
_ENTRY_INLINE_BYTES = 2 << 10
# A global that takes longer to pickle is not pickled again for each call of a series.
_SLOW_SECONDS = 0.01
_CACHED = type(functools.cache(int))
_ATOMS = (bool, int, float, complex, type(None))
# Two globals that share an object of these kinds need not share its copy.
_CONSTANTS = (
    *_ATOMS,
    str,
    bytes,
    type,
    Enum,
    FunctionType,
    BuiltinFunctionType,
    CodeType,
    ModuleType,
)
_CONSTANT_MODULES = ("dataclasses", "datetime", "logging", "typing", "numpy.dtypes")


@dataclass(eq=False)
class _Entry:
    #: By name, the globals that it holds.
    values: dict[str, object]
    segments: Segments = ()
    version: str = ""
    parts: list[Part] = field(default_factory=list)
    #: The globals and top-level modules that it needs.
    globals: set[str] = field(default_factory=set)
    modules: set[str] = field(default_factory=set)
    #: Whether loading it may run the script's code, which needs the other entries.
    uses_definitions: bool = False
    #: By ID, its objects whose identity may matter.
    objects: dict[int, object] = field(default_factory=dict)
    fresh_until: float = 0.0


class Packer:
    """Any thread may use it."""

    def __init__(self, parts: Parts) -> None:
        self._parts = parts
        self._lock = threading.RLock()
        self._modules: dict[str, tuple[LocalModule, _Entry] | None] = {}
        self._slow: dict[tuple[str, ...], _Entry] = {}
        self._function: Pickled | None = None

    def function(self, fn: object) -> Pickled:
        pickled, last = self._pack(fn), self._function
        # Queued calls of one function share its bytes.
        self._function = pickled = last if last and last.wire == pickled.wire else pickled
        return pickled

    def arguments(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Pickled:
        # What calls share gives the same parts only if their numbers and names come after it.
        first = [it for it in (*args, *kwargs.values()) if not isinstance(it, (*_ATOMS, str))]
        return self._pack((first, args, kwargs))

    def forget(self) -> None:
        """Call it when the program reads a result, after which it may change its globals."""
        self._slow, self._function = {}, None

    def _pack(self, value: object) -> Pickled:
        entries: dict[str, _Entry] = {}
        root = self._dump(value, _Entry({}), entries, ())
        if not root.globals and all(self._modules.get(it, True) is None for it in root.modules):
            return Pickled((root.segments, ()), root.parts)
        pending = sorted(root.globals)
        for name in pending:
            pending += sorted(self.entry(name, entries, ()).globals - set(pending))
        self._join_sharing(entries)
        imported = sorted(root.modules.union(*(it.modules for it in entries.values())))
        # What a definition needs was found after it, and must be loaded before its instances.
        latest_first = list(entries.items())[::-1]
        ordered = sorted(latest_first, key=lambda it: it[1].uses_definitions)
        named = [*self._local_modules(imported), *ordered]
        table = tuple((name, it.version, it.segments) for name, it in named)
        return Pickled(
            (root.segments, table), root.parts + [p for _, it in named for p in it.parts]
        )

    def entry(self, name: str, entries: dict[str, _Entry], outer: tuple[str, ...]) -> _Entry:
        """`outer` has the globals that are being pickled, and contain this one."""
        if name not in entries:
            entries[name] = self._dump_globals((name,), entries, (*outer, name))
        return entries[name]

    def _join_sharing(self, entries: dict[str, _Entry]) -> None:
        """Globals that share an object, such as a graph and its root, must be pickled together."""
        groups: list[list[str]] = []
        for name, entry in entries.items():
            ids, own = entry.objects.keys(), [name]
            for group in groups[:] if ids else []:
                if any(not ids.isdisjoint(entries[it].objects.keys()) for it in group):
                    groups.remove(group)
                    own += group
            groups.append(own)
        for names in [tuple(sorted(it)) for it in groups if len(it) > 1]:
            # It refers to no other entry, because that one might refer to it.
            entries.update(
                dict.fromkeys(names, self._dump_globals(names, {}, tuple(main_globals())))
            )

    def _dump_globals(
        self, names: tuple[str, ...], entries: dict[str, _Entry], outer: tuple[str, ...]
    ) -> _Entry:
        values = {name: main_globals()[name] for name in names}
        started_at, known = time.monotonic(), self._slow.get(names)
        is_fresh = known and started_at < known.fresh_until
        if known and is_fresh and all(known.values[it] is values[it] for it in names):
            return known
        entry = _Entry(values)
        entry.objects = {id(it): it for it in values.values() if not _is_constant(it)}
        try:
            self._dump(values, entry, entries, outer)
        except (TypeError, pickle.PicklingError) as error:
            hint = "Create it on the workers instead, with executor(initializer=...)"
            raise type(error)(f"{error}, in the global '{names[0]}'. {hint}") from error
        seconds = time.monotonic() - started_at
        # An array is checked every time, because it changes in place, and that check is cheap.
        if seconds > _SLOW_SECONDS and all(type(it) in (dict, list, set) for it in values.values()):
            entry.fresh_until, self._slow[names] = started_at + 20 * seconds, entry
        return entry

    def _dump(
        self, value: object, entry: _Entry, entries: dict[str, _Entry], outer: tuple[str, ...]
    ) -> _Entry:
        writes, keep = Writes(), self._parts.keeper(entry.parts)
        _Pickler(writes, entry, functools.partial(self.entry, entries=entries), outer).dump(value)
        inline_bytes = _ENTRY_INLINE_BYTES if entry.values else _INLINE_BYTES
        entry.segments = writes.segments("the pickled call", inline_bytes, keep)
        entry.version = key_of(repr(entry.segments).encode()) if entry.values else ""
        return entry

    def _local_modules(self, names: list[str]) -> list[tuple[str, _Entry]]:
        found = []
        with self._lock:
            for name in names:
                if name not in self._modules:
                    local = find_local(name)
                    self._modules[name] = (local, _Entry({})) if local else None
                if known := self._modules[name]:
                    module, entry = known
                    if module.review():
                        entry = _Entry({name: None}, modules=module.imports())
                        self._dump((module.folder, module.contents()), entry, {}, ())
                        self._modules[name] = (module, entry)
                    found.append((MODULE_PREFIX + name, entry))
                    names += sorted(entry.modules - {"__main__", *names})
        return found


class _MainGlobals:
    def __reduce__(self) -> Any:
        return main_globals, ()


class _Pickler(cloudpickle.CloudPickler):  # type: ignore[misc,unused-ignore]
    """Notes in `entry` what the pickle needs."""

    def __init__(self, file: Writes, entry: _Entry, entry_of: Any, outer: tuple[str, ...]) -> None:
        super().__init__(file, protocol=5)
        self._entry, self._entry_of, self._outer = entry, entry_of, outer
        self.globals_ref[id(main_globals())] = _MainGlobals()

    def reducer_override(self, obj: Any) -> Any:
        entry, main = self._entry, main_globals()
        if not isinstance(obj, (type, FunctionType, _CACHED, ModuleType)):
            if entry.values and not _is_constant(obj):
                entry.objects[id(obj)] = obj
            return NotImplemented
        module = obj.__name__ if isinstance(obj, ModuleType) else obj.__module__ or "__main__"
        if module != "__main__" and not module.startswith(f"{__package__}._pool"):
            entry.modules.add(module.partition(".")[0])
        name = getattr(obj, "__qualname__", "")
        if module == "__main__" and main.get(name) is obj and name not in self._outer:
            entry.globals.add(name)
            entry.uses_definitions = True
            # The version makes this pickle change with the definition.
            return load_global, (name, self._entry_of(name, outer=self._outer).version)
        if isinstance(obj, _CACHED) and (module == "__main__" or "<locals>" in name):
            return cached, (obj.__wrapped__, obj.cache_parameters())
        reduced = super().reducer_override(obj)
        if isinstance(obj, FunctionType) and reduced is not NotImplemented:
            entry.modules |= imports_in(obj.__code__)
            if obj.__globals__ is main:
                slots = reduced[2][1]
                entry.globals.update(
                    slots["__globals__"], ["__package__"] * ("__package__" in main)
                )
                slots["__globals__"] = {}
        return reduced


def sources_of_cloudpickle() -> dict[str, Path]:
    """Workers need the same version as the program."""
    sources = sorted(Path(cloudpickle.__file__).parent.glob("*.py"))
    return {f"cloudpickle/{it.name}": it for it in sources}


def _is_constant(obj: object) -> bool:
    return isinstance(obj, _CONSTANTS) or type(obj).__module__ in _CONSTANT_MODULES
