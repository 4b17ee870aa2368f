# The options that a pool shares with a run: volumes, secrets and the kind of GPU. The cluster reads
# a run's options itself (worker/sdk/run-task.ts), but a pool is a framework, and builds its tasks.
from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, TypedDict

from . import messages as m

# Agents give their shared directories to frameworks with this prefix (worker/api/built-ins.ts).
_RUN_PREFIX = "rimrock run "
_GPU_MODEL_LENGTH = 64


class NeedsOptions(TypedDict, total=False):
    """These mean what they do in `RunOptions`."""

    user: str
    gpu_model: str
    gpu_memory: float | str
    image_secret: str
    secrets: Mapping[str, str]
    secret_files: Mapping[str, str]
    volumes: Sequence[str | Mapping[str, Any]]


@dataclass(frozen=True)
class Needs:
    gpus: int = 0
    image: str | None = None
    user: str | None = None
    gpu_model: str | None = None
    gpu_memory: float | str | None = None
    image_secret: str | None = None
    secrets: Mapping[str, str] = field(default_factory=dict)
    secret_files: Mapping[str, str] = field(default_factory=dict)
    volumes: Sequence[str | Mapping[str, Any]] = ()

    def __post_init__(self) -> None:
        for name in ("user", "gpu_model", "image_secret"):
            if not isinstance(getattr(self, name), (str, type(None))):
                raise TypeError(f"{name} must be a string")
        for name in ("secrets", "secret_files"):
            if not isinstance(getattr(self, name), Mapping):
                raise TypeError(f"{name} must be a dictionary whose values name stored secrets")
            # Workers start long after the caller may have changed its collections.
            object.__setattr__(self, name, dict(getattr(self, name)))
        if isinstance(self.volumes, (str, Mapping)):
            raise TypeError("volumes must be a list, such as ['/srv/data:/data:ro']")
        object.__setattr__(self, "volumes", [_long_form(it) for it in self.volumes])
        if self.gpu_model is not None and not 0 < len(self.gpu_model) <= _GPU_MODEL_LENGTH:
            raise ValueError(f"gpu_model must have 1 to {_GPU_MODEL_LENGTH} characters")
        if self._constraints() and not self.gpus:
            raise ValueError("gpu_model and gpu_memory need gpus of 1 or more")
        if self.image_secret is not None and not self.image:
            raise ValueError("image_secret needs an image")
        paths = [it["container_path"] for it in self._volumes()]
        if repeated := [it for it in paths if paths.count(it) > 1]:
            raise ValueError(f"volumes and secret_files use the path {repeated[0]!r} twice")
        # These raise now what they would otherwise raise at the first launch.
        self._variables()
        if self.image_secret is not None:
            _secret(self.image_secret)

    def framework_name(self, prefix: str) -> str:
        return _RUN_PREFIX + prefix

    def accepts(self, offer: m.Offer) -> bool:
        # Only the master knows an agent's abilities, and whether work would strand its GPUs.
        has_gpus = any(it["name"] == "gpus" for it in offer.get("resources", []))
        needs_plan = self._abilities() != ["mesos"] or (has_gpus and not self.gpus)
        if needs_plan and "claim_id" not in offer.get("rimrock_terms", {}):
            return False
        found: dict[str, Any] = {it["name"]: it for it in offer.get("attributes", [])}
        model = found.get("gpu.model", {}).get("text", {}).get("value", "")
        memory = found.get("gpu.memory", {}).get("scalar", {}).get("value", 0)
        return (self.gpu_model or "").lower() in model.lower() and memory >= self._least_memory()

    def claim_fields(self) -> dict[str, Any]:
        groups = [{"attribute_constraints": self._constraints()}]
        constraints = {"constraints": {"groups": groups}} if self._constraints() else {}
        return {"abilities": self._abilities(), **constraints}

    def apply(self, task: m.NewTask) -> None:
        executor = task["executor"]
        executor["command"]["environment"]["variables"] += self._variables()
        if self.user:
            executor["command"]["user"] = self.user
        if volumes := self._volumes():
            executor.setdefault("container", {"type": "MESOS"})["volumes"] = volumes
        if self.image_secret:
            executor["container"]["mesos"]["image"]["docker"]["config"] = _secret(self.image_secret)

    def _abilities(self) -> list[str]:
        volumes = self._volumes()
        # A secret's file in the sandbox is the only volume that needs no mount.
        has_mounts = any("host_path" in it or it["container_path"][0] == "/" for it in volumes)
        needed = {
            "images": self.image,
            "blobs": (self.image or "").startswith("rimrock.internal/build@"),
            "cgroups": has_mounts and not self.image,
            "secrets": self.secrets or self.image_secret or any("source" in it for it in volumes),
        }
        return ["mesos", *(name for name, is_needed in needed.items() if is_needed)]

    def _constraints(self) -> list[m.AttributeConstraint]:
        found: list[m.AttributeConstraint] = []
        if self.gpu_model:
            text = re.sub(r"[!-/:-@\[-^`{-~]", r"\\\g<0>", self.gpu_model)
            found.append(_constraint("gpu.model", {"text_matches": {"regex": f"(?i).*{text}.*"}}))
        if least := self._least_memory():
            found.append({**_constraint("gpu.memory", {"exists": {}}), "rimrock_minimum": least})
        return found

    def _least_memory(self) -> float:
        if self.gpu_memory is None:
            return 0
        wanted = mebibytes(self.gpu_memory, "gpu_memory")
        # Drivers omit what they reserve, so a GPU of 80 GB reports 81,559 MiB.
        return wanted if wanted % 1024 else wanted - 512

    def _variables(self) -> list[m.EnvironmentVariable]:
        for name in self.secrets:
            if not re.fullmatch(r"[A-Za-z_]\w*", str(name), re.ASCII):
                raise ValueError(f"the variable {name!r} in secrets needs a name such as API_KEY")
        return [
            {"name": k, "type": "SECRET", "secret": _secret(v)} for k, v in self.secrets.items()
        ]

    def _volumes(self) -> list[m.Volume]:
        files = [{"secret": secret, "path": path} for path, secret in self.secret_files.items()]
        return [_volume(_long_form(it)) for it in [*self.volumes, *files]]


def mebibytes(size: str | float, name: str = "mem") -> float:
    parts = re.fullmatch(r"(\d+(?:\.\d+)?) ?(?:([MGT])(?:I?B?))?", str(size).upper())
    if not parts or not 0 < float(parts[1]) < math.inf:
        raise ValueError(f"{name} must be a size such as '512M' or '4G', not {size!r}")
    return float(parts[1]) * (1 << 10 * "MGT".index(parts[2] or "M"))


def _constraint(name: str, predicate: m.AttributeConstraintPredicate) -> m.AttributeConstraint:
    return {"selector": {"attribute_name": name}, "predicate": predicate}


def _long_form(given: str | Mapping[str, Any]) -> dict[str, Any]:
    if isinstance(given, Mapping):
        return dict(given)
    if parts := re.fullmatch("([^:]+):([^:]+)(?::(ro|rw))?", str(given), re.IGNORECASE):
        return {"hostPath": parts[1], "containerPath": parts[2], "mode": parts[3] or "RW"}
    raise ValueError(f"the volume {given!r} must be HOST_PATH:PATH, with an optional :ro or :rw")


def _volume(given: dict[str, Any]) -> m.Volume:
    secret = _secret(given["secret"]) if "secret" in given else None
    if all(it and isinstance(it, str) for it in given.values()):
        if secret and given.keys() == {"secret", "path"}:
            source: m.VolumeSource = {"type": "SECRET", "secret": secret}
            return {"container_path": given["path"], "mode": "RO", "source": source}
        host, mode = given.get("hostPath", ""), given.get("mode", "RW").upper()
        has_fields = given.keys() - {"mode"} == {"hostPath", "containerPath"}
        if has_fields and host.startswith("/") and mode in ("RO", "RW"):
            return {"host_path": host, "container_path": given["containerPath"], "mode": mode}
    raise ValueError(
        f"a worker cannot mount {given!r}. Give an absolute path on the agent, such as "
        "'/srv/data:/data:ro', or a stored secret, such as {'secret': 'key', 'path': 'key.pem'}"
    )


def _secret(text: object) -> m.Secret:
    pattern = r"(/?\w[\w./-]{0,253})(?::(.+))?"
    if not (parts := isinstance(text, str) and re.fullmatch(pattern, text, re.ASCII)):
        # The message omits the text, which may be the secret's value.
        raise ValueError("a secret must be SECRET or SECRET:KEY, with the name of a stored secret")
    reference: m.SecretReference = {"name": parts[1]}
    if parts[2]:
        reference["key"] = parts[2]
    return {"type": "REFERENCE", "reference": reference}
