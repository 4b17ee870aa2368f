from __future__ import annotations

import re
import uuid
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Callable, Literal, TypedDict
from urllib.parse import quote

from ._api import Api
from ._client_files import Files, packed
from ._client_run import Run, patiently
from ._error import RimrockError
from ._login import connect
from ._pool import PoolExecutor, PoolOptions

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

# Short, because the address may simply be wrong.
_PATIENCE_SECONDS = 5


class Gang(TypedDict, total=False):
    perAgent: int
    launcher: bool


class RunOptions(TypedDict, total=False):
    """The fields of a run file, in snake case. Nested fields are spelled as in the file."""

    name: str
    role: str
    user: str
    cpus: float
    mem: float | str
    disk: float | str
    gpus: int
    gpu_model: str
    gpu_memory: float | str
    devices: Mapping[str, int]
    image: str
    image_secret: str
    docker_defaults: bool
    workdir: str
    env: Mapping[str, str | float | Mapping[str, str]]
    secrets: Mapping[str, str]
    secret_files: Mapping[str, str]
    fetch: Sequence[Mapping[str, Any]]
    volumes: Sequence[str | Mapping[str, Any]]
    ports: Sequence[int | str | Mapping[str, Any]]
    networks: Sequence[Mapping[str, Any]]
    tasks: Sequence[Mapping[str, Any]]
    instances: int
    each: Sequence[str]
    parallel: int
    max_failed_instances: int
    gang: Gang
    retries: int
    backoff: Mapping[str, float]
    requeue: bool
    requeue_exit_code: int
    unreachable_seconds: float
    time_limit_seconds: float
    timeout_seconds: float
    task_kill_grace_period_seconds: float
    signal: Mapping[str, Any]
    priority: int
    spare: bool
    placement: Literal["spread", "pack"]
    attributes: Mapping[str, str]
    constraints: Sequence[Sequence[str]]
    hold: bool
    start_at: str
    after: Sequence[Mapping[str, Any]]
    labels: Mapping[str, str]


class Client:
    """A cluster, for submitting work. Any thread may use it.

    Without arguments, it finds the cluster and the login as the `rimrock` command does: in the
    RIMROCK_* variables, then in the current context of `rimrock login`, then on this computer.
    `master`, `context` and `cluster` mean what the command's flags do. `token` may be a function.
    `api` sends any other request of the HTTP API, such as `client.api.call("GET", "/runs")`.
    """

    def __init__(
        self,
        master: str | None = None,
        *,
        context: str | None = None,
        cluster: str | None = None,
        token: str | Callable[[], str] | None = None,
    ) -> None:
        self.api = Api(connect(master, context, cluster, token))

    def __repr__(self) -> str:
        return f"<Client {self.api.endpoint.url}>"

    def submit(
        self,
        command: str | Sequence[str] | None = None,
        *,
        files: Files = (),
        key: str | None = None,
        **options: Unpack[RunOptions],
    ) -> Run:
        """Queues a line for `sh -c`, or a program and its arguments, and returns at once.

        `instances` or `each` make an array, and `gang={}` starts its instances together.
        `files` are local files and folders for the sandbox, or a dictionary from names in the
        sandbox to paths or bytes. Hidden and git-ignored files in folders are omitted.
        Repeating a call with the same `key`, even in another process, returns the first run.
        """
        for name in options:
            if name not in RunOptions.__annotations__:
                raise TypeError(f"submit() got an unexpected keyword argument {name!r}")
        definition = {re.sub("_(.)", lambda it: it[1].upper(), k): v for k, v in options.items()}
        if command is not None:
            definition["command"] = command
        if files:
            definition["files"] = [packed(files, self._call, options.get("role"))]
        query = {"key": key or str(uuid.uuid4())}
        try:
            return Run(self.api, self._call("POST", "/runs", query, definition), is_own=True)
        except RimrockError as error:
            if error.retryable:
                error.message += f". The run may exist; to retry, pass key={query['key']!r}"
            raise
        except KeyboardInterrupt:
            # The request may have arrived, and only its repetition tells the run's ID. The run of
            # a caller's own key may be an earlier one.
            if not key:
                with suppress(RimrockError):
                    Run(self.api, self.api.call("POST", "/runs", query, definition)).kill()
            raise

    def executor(
        self, max_workers: int | None = None, **options: Unpack[PoolOptions]
    ) -> PoolExecutor:
        """Returns a `concurrent.futures.Executor` that runs Python functions on the cluster.

        `help(rimrock.PoolExecutor)` explains the options.
        """
        return PoolExecutor(self.api, max_workers, **options)

    def get(self, run: str | int) -> Run:
        """Returns an existing run, by its ID or number."""
        if run == "":
            raise RimrockError("INVALID_CALL", "the run's ID is empty")
        return Run(self.api, self._call("GET", f"/runs/{quote(str(run), safe='')}"))

    def apply_service(self, definition: Mapping[str, Any], *, wait: bool = False) -> dict[str, Any]:
        """Creates or updates a service or group from the content of its file. Returns the `plan`
        and, unless nothing changes, the `deployment`. `files` is as for `submit`.

        With `wait`, it returns when the deployment has succeeded or has paused at its canaries,
        and raises REFUSED if it ends otherwise. Ctrl-C leaves the deployment running.
        """
        changed: dict[str, Any] = self._call("POST", "/services", None, _with_files(definition))
        if wait and "deployment" in changed:
            path = f"/services/deployments/{quote(changed['deployment']['id'], safe='')}/events"
            changed["deployment"] = last = patiently(lambda: self._settled(path))
            if last["state"] not in ("succeeded", "paused"):
                message = f"deployment {last['id']} ended as {last['state']}: {last.get('why')}"
                raise RimrockError("REFUSED", message)
        return changed

    def apply_job(self, definition: Mapping[str, Any]) -> dict[str, Any]:
        """Creates or replaces a job from the content of its file. Returns what has changed."""
        response = self._call("POST", "/jobs", None, _with_files(definition))
        saved: dict[str, Any] = response["jobs"][0]
        return saved

    def close(self) -> None:
        """Closes idle connections. Runs continue."""
        self.api.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _call(self, method: str, path: str, query: Any = None, body: object = None) -> Any:
        """Only for requests that are safe to repeat."""
        return patiently(lambda: self.api.call(method, path, query, body), _PATIENCE_SECONDS)

    def _settled(self, path: str) -> Any:
        with self.api.stream("GET", path) as body:
            for name, deployment in body.events():
                if name is None and deployment["state"] != "running":
                    return deployment


def _with_files(definition: Mapping[str, Any]) -> dict[str, Any]:
    files = definition.get("files") or ()
    # The cluster takes a list of `{name, base64}` as it is.
    if all(isinstance(it, Mapping) for it in files):
        return dict(definition)
    return {**definition, "files": [packed(files)]}
