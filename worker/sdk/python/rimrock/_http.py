# Requests and event streams over HTTP. Every failure leaves this module as a RimrockError.
from __future__ import annotations

import json
import re
import selectors
import socket
import ssl
from base64 import b64encode
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from typing import Any
from urllib.parse import unquote_to_bytes, urljoin, urlsplit

from ._access import Access
from ._error import InterceptedError, RimrockError, response_error
from ._proxy import choose_proxy

# Cloudflare rejects some libraries' default.
_USER_AGENT = "rimrock/0.4.0"
_REDIRECTS_MAX = 5
_CALL_SECONDS = 15
_SUBSCRIBE_SECONDS = 30


def encode(message: object) -> bytes:
    try:
        return json.dumps(message, separators=(",", ":"), allow_nan=False).encode()
    except (TypeError, ValueError) as error:
        raise RimrockError("INVALID_CALL", f"the call is not valid JSON: {error}") from error


class Endpoint:
    def __init__(self, base: str, path: str, access: Access, proxies: Mapping[str, str]) -> None:
        """`proxies` has the environment variables that choose a proxy."""
        try:
            parts = urlsplit(base)
            is_valid = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
        except ValueError:
            is_valid = False
        # The message leaves the URL out, because it may contain a password.
        if not is_valid or "@" in parts.netloc or not re.fullmatch("[!-~]+", base):
            hint = "use one such as http://127.0.0.1:5050, without credentials"
            raise RimrockError("INVALID_CALL", f"the URL is not valid: {hint}")
        self.url = f"{parts.scheme}://{parts.netloc}{parts.path.rstrip('/')}{path}"
        self.path = path
        self.access = access
        self._proxies = proxies

    def proxy_for(self, url: str) -> tuple[str, dict[str, str]] | None:
        """The proxy's HOST:PORT, and the header with its login."""
        named = choose_proxy(url, self._proxies)
        if not named:
            return None
        with suppress(ValueError):
            proxy = urlsplit(named)
            login, _, address = proxy.netloc.rpartition("@")
            if proxy.scheme == "http" and proxy.hostname:
                basic = f"Basic {b64encode(unquote_to_bytes(login)).decode()}"
                headers = {"proxy-authorization": basic} if login else {}
                return address if proxy.port else f"{address}:80", headers
        # The message leaves the URL out, because it may contain a password.
        raise RimrockError(
            "INVALID_CALL",
            f"{urlsplit(url).scheme.upper()}_PROXY or ALL_PROXY is not an http:// URL; "
            "use http://[USER:PASSWORD@]HOST:PORT, or add the master to NO_PROXY",
        )


class Client:
    """One connection, kept alive between requests. Only one thread may use it."""

    def __init__(self, endpoint: Endpoint, url: str, timeout: float = _CALL_SECONDS) -> None:
        self.url = url
        self._access = endpoint.access
        self._parts = urlsplit(url)
        # A redirect must not take the credentials to another server.
        self._is_trusted = self._parts[:2] == urlsplit(endpoint.url)[:2]
        proxy = endpoint.proxy_for(url)
        host, self._proxy_login = proxy or (self._parts.netloc, {})
        self._route = f"{url} through the proxy {host}" if proxy else url
        self._target = url if proxy else self._parts.path
        self._connection = (
            HTTPSConnection(host, timeout=timeout, context=self._access.tls)
            if self._parts.scheme == "https"
            else HTTPConnection(host, timeout=timeout)
        )
        if proxy and self._parts.scheme == "https":
            self._connection.set_tunnel(self._parts.netloc, headers=self._proxy_login)
            self._target, self._proxy_login = self._parts.path, {}

    def post(self, body: bytes, headers: dict[str, str]) -> bytes:
        with self.guarded():
            return self.checked(self.request(body, headers)).read()

    def request(
        self, body: bytes | None, headers: dict[str, str], method: str = "POST", path: str = ""
    ) -> HTTPResponse:
        """`path`, with its query, continues the URL."""
        connection = self._connection
        if connection.sock is not None and _has_input(connection.sock):
            connection.close()  # The server has closed it while it was idle.
        own = {"user-agent": _USER_AGENT, "content-type": "application/json"}
        access = self._access.headers() if self._is_trusted else {}
        all_headers = {**own, "accept": "application/json", **access, **headers}
        connection.request(method, self._target + path, body, all_headers | self._proxy_login)
        self.socket: socket.socket = connection.sock
        return connection.getresponse()

    def checked(self, response: HTTPResponse) -> HTTPResponse:
        status, header = response.status, response.headers.get
        is_page = header("Content-Type", "").startswith("text/html")
        if 300 <= status < 400 or (is_page and status in (200, 401, 403)):
            # The query of a sign-in page may hold a token.
            page = header("Location", "").partition("?")[0]
            what = f"a redirect to {page}" if page else "a web page"
            hint = "If that is a sign-in page, set RIMROCK_HEADERS"
            raise InterceptedError("PROTOCOL", f"{self.url} responded with {what}. {hint}", status)
        if status < 300:
            return response
        body = response.read(4096).decode(errors="replace")
        if status == 401 and not self._is_trusted:
            body = "Credentials are not sent after a redirect. Use its target as the URL."
        raise response_error(self.url, status, body, header("Retry-After", ""))

    @contextmanager
    def guarded(self) -> Iterator[None]:
        """After a failure, the connection's state is unknown, so this closes it."""
        try:
            yield
        except (RimrockError, OSError, HTTPException, ValueError) as error:
            self.close()
            if isinstance(error, RimrockError):
                raise
            if isinstance(error, ssl.SSLCertVerificationError):
                message = f"cannot trust {self.url}: {error.verify_message}. Check RIMROCK_CA"
                raise InterceptedError("PROTOCOL", message) from error
            message = f"no valid response from {self._route}: {error}"
            if isinstance(error, ConnectionRefusedError):
                message += ". Check the address, and that the server is running"
            raise RimrockError("UNAVAILABLE", message) from error

    def close(self) -> None:
        self._connection.close()


class Stream:
    """The response to one SUBSCRIBE. Its calls go to `url`, with `headers`."""

    def __init__(self, endpoint: Endpoint, subscribe: bytes) -> None:
        self.url = endpoint.url
        for _ in range(_REDIRECTS_MAX + 1):
            self._client = Client(endpoint, self.url, _SUBSCRIBE_SECONDS)
            with self._client.guarded():
                response = self._client.request(subscribe, {})
                leader = _leader_in(response, self.url, endpoint.path)
                if leader is None:
                    self._response = self._client.checked(response)
                    break
            self._client.close()
            self.url = leader
        else:
            raise RimrockError("UNAVAILABLE", f"too many redirects from {endpoint.url}")
        stream_id = response.getheader("Mesos-Stream-Id")
        self.headers = {"mesos-stream-id": stream_id} if stream_id else {}
        batch_calls = response.getheader("Rimrock-Batch-Calls", "")
        self.batch_calls = int(batch_calls) if batch_calls.isdecimal() else 1

    def events(self) -> Iterator[dict[str, Any]]:
        with self._client.guarded(), self._response as response:
            # RecordIO: a length, a newline, and that many bytes.
            while length := response.readline(10):
                event = json.loads(response.read(int(length)))
                if not isinstance(event, dict):
                    raise RimrockError("PROTOCOL", f"{self.url} sent an invalid event")
                yield event
            raise RimrockError("STREAM_ENDED", f"{self.url} closed the event stream")

    def limit_silence(self, seconds: float | None) -> None:
        self._client.socket.settimeout(seconds)

    def interrupt(self) -> None:
        """Ends `events`, from any thread."""
        with suppress(OSError):
            # SSLSocket's own method would discard the TLS state under the reader.
            socket.socket.shutdown(self._client.socket, socket.SHUT_RDWR)

    def close(self) -> None:
        self._response.close()
        self._client.close()


def _leader_in(response: HTTPResponse, url: str, path: str) -> str | None:
    """A master redirects to the same path or to a cluster's URL, and never away from TLS."""
    location = response.getheader("Location")
    if response.status not in (307, 308) or not location:
        return None
    target = urlsplit(urljoin(url, location))
    base = target.path.rstrip("/")
    is_master = base.endswith(path) or re.fullmatch("(/c/[^/]+)?", base)
    if not is_master or target.scheme not in ("https", urlsplit(url).scheme) or target.port == 0:
        return None
    return f"{target.scheme}://{target.netloc}{base.removesuffix(path)}{path}"


def _has_input(connection: socket.socket) -> bool:
    with selectors.DefaultSelector() as selector:
        selector.register(connection, selectors.EVENT_READ)
        return bool(selector.select(0))
