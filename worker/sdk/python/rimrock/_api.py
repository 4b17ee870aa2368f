# Any request of the HTTP API, from any thread. Every failure leaves this module as a RimrockError.
from __future__ import annotations

import json
import socket
from collections.abc import Iterator, Mapping
from contextlib import suppress
from http.client import HTTPResponse
from typing import TYPE_CHECKING, Any, Optional, Union
from urllib.parse import urlencode

from . import _http
from ._error import RimrockError

if TYPE_CHECKING:
    from typing_extensions import Self

Query = Mapping[str, Optional[Union[str, int, float, bool]]]

_TIMEOUT_SECONDS = 60.0


class Api:
    """A `body` is sent as JSON, unless it is bytes. Query values of None are left out."""

    def __init__(self, endpoint: _http.Endpoint) -> None:
        self.endpoint = endpoint
        # No lock is needed, because a list's pop and append are atomic.
        self._idle: list[_http.Client] = []

    def call(self, method: str, path: str, query: Query | None = None, body: object = None) -> Any:
        """Returns the response's JSON, or None if it has no body."""
        text = self.send(method, path, query, body)
        try:
            return json.loads(text) if text else None
        except ValueError as error:
            message = f"{self.endpoint.url}{path} did not respond with JSON"
            raise RimrockError("PROTOCOL", message) from error

    def send(
        self,
        method: str,
        path: str,
        query: Query | None = None,
        body: object = None,
        headers: Mapping[str, str] | None = None,
    ) -> bytes:
        """Returns the whole response, and keeps the connection for the next request."""
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = _http.Client(self.endpoint, self.endpoint.url, _TIMEOUT_SECONDS)
        try:
            with connection.guarded():
                content = _request(connection, method, path, query, body, headers).read()
        except BaseException:
            connection.close()
            raise
        self._idle.append(connection)
        return content

    def stream(
        self,
        method: str,
        path: str,
        query: Query | None = None,
        body: object = None,
        headers: Mapping[str, str] | None = None,
        silence: float = _TIMEOUT_SECONDS,
    ) -> Body:
        """Has its own connection, which fails after `silence` seconds without a byte."""
        connection = _http.Client(self.endpoint, self.endpoint.url, silence)
        try:
            with connection.guarded():
                return Body(connection, _request(connection, method, path, query, body, headers))
        except BaseException:
            connection.close()
            raise

    def close(self) -> None:
        with suppress(IndexError):
            while True:
                self._idle.pop().close()


class Body:
    """A response that is still arriving. Use it in a `with` statement."""

    def __init__(self, connection: _http.Client, response: HTTPResponse) -> None:
        self._connection = connection
        self.response = response

    def events(self) -> Iterator[tuple[str | None, Any]]:
        """Yields the name and the JSON of server-sent events. Always ends by raising."""
        name = None
        with self._connection.guarded():
            for line in self.response:
                if line.startswith(b"event:"):
                    name = line[6:].strip().decode()
                elif line.startswith(b"data:"):
                    yield name, json.loads(line[5:].strip() or b"null")
                    name = None
        raise RimrockError("STREAM_ENDED", f"{self._connection.url} closed the event stream")

    def log_records(self) -> Iterator[tuple[dict[str, Any], bytes]]:
        """Yields the progress and the data of each record of a log. Always ends by raising."""
        with self._connection.guarded():
            while length := self.response.readline(10):
                record = self.response.read(int(length))
                if len(record) < int(length):
                    break
                progress, _, data = record.partition(b"\n")
                yield json.loads(progress), data
        raise RimrockError("STREAM_ENDED", f"{self._connection.url} closed the log stream early")

    def interrupt(self) -> None:
        """Ends the reading, from any thread."""
        with suppress(OSError):
            # SSLSocket's own method would discard the TLS state under the reader.
            socket.socket.shutdown(self._connection.socket, socket.SHUT_RDWR)

    def close(self) -> None:
        self.response.close()
        self._connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _request(
    connection: _http.Client,
    method: str,
    path: str,
    query: Query | None,
    body: object,
    headers: Mapping[str, str] | None,
) -> HTTPResponse:
    given = {
        name: json.dumps(value) if isinstance(value, bool) else value
        for name, value in (query or {}).items()
        if value is not None
    }
    own = {"content-type": "application/octet-stream"} if isinstance(body, bytes) else {}
    content = body if body is None or isinstance(body, bytes) else _http.encode(body)
    target = f"{path}?{urlencode(given)}" if given else path
    response = connection.request(content, {**own, **(headers or {})}, method, target)
    try:
        return connection.checked(response)
    except RimrockError as error:
        error.server_code = response.getheader("Rimrock-Error")
        raise
