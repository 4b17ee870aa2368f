# Pickles functions and arguments for the workers.
#
# cloudpickle gives each function of a script its own copy of its globals. Here, each global and
# each local module is an entry of a table instead, with a version. A worker keeps one `__main__`,
# and loads an entry only if its version is new (`_pool_globals.py`).
from __future__ import annotations

import copyreg
import functools
import sys
import threading
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path
from types import BuiltinFunctionType, FunctionType, MappingProxyType, ModuleType
from typing import Any

import cloudpickle  # type: ignore[import-not-found,import-untyped,unused-ignore]

from ._pool_future import Pickled
from ._pool_globals import MODULE_PREFIX, Row, cached, load_global, main_globals, warning_class
from ._pool_modules import LocalModule, find_local, imports_in
from ._pool_parts import Part, Parts, Segments, Writes, key_of

_INLINE_BYTES = 64 << 10
# An entry may go with every call, so only its key should.
_ENTRY_INLINE_BYTES = 2 << 10
# A global with so many items is not pickled again for each call of a series.
_MANY_ITEMS = 10_000
_CACHED = type(functools.cache(int))
_DEFINITIONS = (type, FunctionType, _CACHED, ModuleType)
_CONTAINERS = (dict, list, set)
_ATOMS = (bool, int, float, complex, str, type(None))
# Two globals that share an object of these kinds need not share its copy.
_CONSTANTS = (*_ATOMS, *_DEFINITIONS, bytes, tuple, Enum, BuiltinFunctionType, MappingProxyType)
_CONSTANT_MODULES = ("dataclasses", "logging", "typing")


@dataclass(eq=False)
class _Entry:
    #: By name, the globals that it holds.
    values: dict[str, object]
    segments: Segments = ()
    version: str = ""
    #: Why it has no segments.
    problem: str | None = None
    parts: list[Part] = field(default_factory=list)
    #: The globals and top-level modules that it needs to run.
    globals: set[str] = field(default_factory=set)
    modules: set[str] = field(default_factory=set)
    #: The definitions that it needs even to load.
    definitions: set[str] = field(default_factory=set)
    #: By ID, the objects that it may share with another global.
    objects: dict[int, object] = field(default_factory=dict)


class Packer:
    """Any thread may use it."""

    def __init__(self, parts: Parts) -> None:
        self._parts = parts
        self._lock = threading.RLock()
        self._modules: dict[str, tuple[LocalModule, _Entry] | None] = {}
        self._sent: set[str] = set()
        # Globals that were pickled together stay together, or each call would load them again.
        # Each has its partners' versions.
        self._partners: dict[str, dict[str, str]] = {}
        # Each has a shallow copy of its value, which shows most changes.
        self._large: dict[str, tuple[_Entry, list[object]]] = {}
        self._function: Pickled | None = None

    def function(self, fn: object) -> Pickled:
        pickled, last = self._pack(fn), self._function
        # Queued calls of one function share its bytes.
        self._function = pickled = last if last and last.wire == pickled.wire else pickled
        return pickled

    def arguments(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Pickled:
        # What calls share gives the same parts only if their numbers and names come after it.
        first = [it for it in (*args, *kwargs.values()) if not isinstance(it, _ATOMS)]
        return self._pack((first, args, kwargs))

    def forget(self) -> None:
        """Call it when the program reads a result, after which it may change its globals."""
        self._large, self._function = {}, None

    def _pack(self, value: object) -> Pickled:
        entries: dict[str, _Entry] = {}
        root = self._dump(value, _Entry({}), entries, ())
        if not root.globals and all(self._modules.get(it, True) is None for it in root.modules):
            return Pickled((root.segments, ()), root.parts)
        pending = sorted(root.globals)
        for name in pending:
            partners = self._unchanged_partners(name, entries)
            pending += sorted((self.entry(name, entries, ()).globals | partners) - set(pending))
        imported = sorted(root.modules.union(*(it.modules for it in entries.values())))
        holders = {**dict(self._local_modules(imported)), **entries, **self._joined(entries)}
        # What a definition needs was found after it, and must be loaded before its instances.
        names = list(reversed(holders))
        names.sort(key=lambda it: bool(holders[it].definitions))
        table = [_row(it, entries.get(it, holders[it]), holders[it]) for it in names]
        with self._lock:
            self._sent.update(entries)
            table += [(it, "", (), None) for it in self._sent if it not in main_globals()]
        parts = root.parts + [part for it in holders.values() for part in it.parts]
        return Pickled((root.segments, tuple(table)), parts)

    def entry(self, name: str, entries: dict[str, _Entry], outer: Collection[str]) -> _Entry:
        """`outer` has the globals that are being pickled, and contain this one."""
        if name in entries:
            return entries[name]
        value = main_globals()[name]
        is_large = type(value) in _CONTAINERS and len(value) >= _MANY_ITEMS
        items = [*value, *(value.values() if type(value) is dict else ())] if is_large else []
        entry, before = self._large.get(name, (None, None))
        if not (entry and entry.values[name] is value and _are_equal(items, before)):
            entry = _Entry({name: value}, objects={id(value): value})
            try:
                self._dump(entry.values, entry, entries, (*outer, name))
            except Exception as error:  # noqa: BLE001 (A call that reads the global raises it.)
                entry = _Entry({name: value}, problem=str(error))
            if is_large:
                self._large[name] = (entry, items)
        entries[name] = entry
        return entry

    def _unchanged_partners(self, name: str, entries: dict[str, _Entry]) -> set[str]:
        """A changed one would make the worker load the group again, for a call that lacks it."""
        found = set()
        for partner, version in self._partners.get(name, {}).items():
            trial = dict(entries)
            if partner in main_globals() and self.entry(partner, trial, ()).version == version:
                entries.update(trial)
                found.add(partner)
        return found

    def _joined(self, entries: dict[str, _Entry]) -> dict[str, _Entry]:
        """Globals that share an object, such as a graph and its root, must be pickled together."""
        groups: list[list[str]] = []
        for name, entry in entries.items():
            met = [it for it in groups if any(_share(entry, entries[other]) for other in it)]
            groups = [it for it in groups if it not in met]
            groups.append([name, *(other for it in met for other in it)])
        joined = {}
        for names in [sorted(it) for it in groups if len(it) > 1]:
            entry = _Entry({name: entries[name].values[name] for name in names})
            # A definition that needs the group to load cannot be loaded before it.
            cyclic = [name for name, it in entries.items() if it.definitions.intersection(names)]
            self._dump(entry.values, entry, dict(entries), (*names, *cyclic))
            joined.update(dict.fromkeys(names, entry))
        for group in groups:
            partners = {name: entries[name].version for name in group if len(group) > 1}
            self._partners.update(dict.fromkeys(group, partners))
        return joined

    def _dump(
        self, value: object, entry: _Entry, entries: dict[str, _Entry], outer: Collection[str]
    ) -> _Entry:
        writes, keep = Writes(), self._parts.keeper(entry.parts)
        pickler = _Pickler(writes, entry, functools.partial(self.entry, entries=entries), outer)
        pickler.dump(value)
        inline_bytes = _ENTRY_INLINE_BYTES if entry.values else _INLINE_BYTES
        entry.segments = writes.segments("the pickled call", inline_bytes, keep)
        if entry.values:
            entry.version = key_of(repr(entry.segments).encode())
            # Only the memo has the built-in containers, and it is too large to copy for many.
            if writes.small_bytes() < 16 * _INLINE_BYTES:
                met = (it for _, it in pickler.memo.copy().values())
                entry.objects.update((id(it), it) for it in met if type(it) in _CONTAINERS)
        return entry

    def _local_modules(self, names: list[str]) -> list[tuple[str, _Entry]]:
        found = []
        with self._lock:
            for name in names:
                if name not in self._modules:
                    if local := find_local(name):
                        self._modules[name] = (local, _Entry({}))
                    # The user may yet write a module that is missing.
                    elif name in sys.modules:
                        self._modules[name] = None
                if known := self._modules.get(name):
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

    def __init__(self, file: Writes, entry: _Entry, entry_of: Any, outer: Collection[str]) -> None:
        super().__init__(file, protocol=5)
        self._entry, self._entry_of, self._outer = entry, entry_of, outer
        self.globals_ref[id(main_globals())] = _MainGlobals()

    def reducer_override(self, obj: Any) -> Any:
        if isinstance(obj, _DEFINITIONS):
            return self._reduce_definition(obj)
        # A marker such as `MISSING = object()` has nothing but its identity.
        if type(obj) is object:
            for name, value in list(main_globals().items()):
                if value is obj and (reference := self._reference(name)):
                    return reference
        if self._entry.values:
            self._entry.objects[id(obj)] = obj
        return NotImplemented

    def _reduce_definition(self, obj: Any) -> Any:
        entry, main = self._entry, main_globals()
        module = obj.__name__ if isinstance(obj, ModuleType) else obj.__module__ or "__main__"
        if module != "__main__" and not module.startswith(f"{__package__}._pool"):
            entry.modules.add(module.partition(".")[0])
        name = "" if isinstance(obj, ModuleType) else getattr(obj, "__qualname__", "")
        if isinstance(obj, type) and issubclass(obj, Warning) and _is_in_installation(obj):
            return warning_class, (module, name)
        if module == "__main__" and main.get(name) is obj and (reference := self._reference(name)):
            return reference
        if module == "__main__" and isinstance(obj, type):
            # Pickling an instance stores this in its class, which would give that a new version.
            copyreg._slotnames(obj)  # type: ignore[attr-defined]
        if isinstance(obj, _CACHED) and (module == "__main__" or "<locals>" in name):
            return cached, (obj.__wrapped__, obj.cache_parameters())
        reduced = super().reducer_override(obj)
        if isinstance(obj, FunctionType) and reduced is not NotImplemented:
            entry.modules |= imports_in(obj.__code__)
            if obj.__globals__ is main:
                slots = reduced[2][1]
                entry.globals.update(slots["__globals__"], main.keys() & {"__package__"})
                slots["__globals__"] = {}
        return reduced

    def _reference(self, name: str) -> Any:
        """None if the global must be pickled in place."""
        other = None if name in self._outer else self._entry_of(name, outer=self._outer)
        if other is None or other.problem:
            return None
        self._entry.globals.add(name)
        self._entry.definitions |= {name, *other.definitions}
        # The version makes this pickle change with the definition.
        return load_global, (name, other.version)


def _row(name: str, own: _Entry, holder: _Entry) -> Row:
    kind = type(own.values.get(name))
    return (
        name,
        own.version,
        holder.segments,
        own.problem or (kind if kind in _CONTAINERS else None),
    )


def _are_equal(items: list[object], before: list[object] | None) -> bool:
    # Items that are the same objects are not compared, and others may be arrays.
    with suppress(Exception):
        return items == before
    return False


def _share(a: _Entry, b: _Entry) -> bool:
    return not all(_is_constant(a.objects[it]) for it in a.objects.keys() & b.objects.keys())


def _is_constant(obj: object) -> bool:
    if isinstance(obj, _CONSTANTS) or type(obj).__module__ in _CONSTANT_MODULES:
        return True
    # A path or a date has a hash of its value, whereas that of a tensor is its ID.
    with suppress(TypeError):
        return type(obj) is object or hash(obj) not in (id(obj), object.__hash__(obj))
    return False


def sources_of_cloudpickle() -> dict[str, Path]:
    """Workers need the same version as the program."""
    sources = sorted(Path(cloudpickle.__file__).parent.glob("*.py"))
    return {f"cloudpickle/{it.name}": it for it in sources}


def _is_in_installation(kind: type) -> bool:
    module = sys.modules.get(kind.__module__)
    return "-packages" in (getattr(module, "__file__", None) or "") and (
        getattr(module, kind.__qualname__, None) is kind
    )
