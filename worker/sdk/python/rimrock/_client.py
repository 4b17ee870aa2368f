from __future__ import annotations

from typing import Callable

from ._api import Api
from ._login import connect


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

    def close(self) -> None:
        """Closes idle connections. Runs continue."""
        self.api.close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
