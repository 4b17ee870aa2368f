"""One HTTP connection. One thread uses it, and any thread can interrupt it."""

import _socket
import contextlib
import fcntl
import socket

from .access import basic
from .failure import REJECTED, TEMPORARY, Failure, connection_failure, describe
from .process import now
from .proxy import choose_proxy
from .wire import to_str

try:
    import http.client as httplib
    from urllib.parse import unquote, urlsplit
except ImportError:
    from urllib import unquote

    import httplib
    from urlparse import urlsplit

TIMEOUT_SECONDS = 30
# Servers close idle connections, Node's after 5 s. A launch that crosses that would be in doubt.
IDLE_SECONDS_MAX = 3
RECORD_BYTES_MAX = 256 << 20
TEXT_BYTES_MAX = 4000
# Python 2.7's CertificateError is a ValueError.
NETWORK_ERRORS = (EnvironmentError, httplib.HTTPException, ValueError)


# Returns (scheme, host, port), or None for anything but a valid HTTP or HTTPS URL.
def origin_of(url):
    try:
        parts = urlsplit(url)
        default_port = {"http": 80, "https": 443}[parts.scheme]
        # Python 2.7 returns None for a port that is out of range.
        has_port = ":" in parts.netloc.rpartition("@")[2].rpartition("]")[2]
        port = parts.port if has_port else default_port
        return (parts.scheme, parts.hostname, port) if parts.hostname and port else None
    except (KeyError, ValueError):
        return None


# Returns the proxy's (host, port), or None for a direct connection, and the header with its login.
def _proxy_for(proxies, scheme, host, port):
    url = choose_proxy(proxies, scheme, host, port)
    if not url:
        return None, {}
    origin = origin_of(url)
    if not origin or origin[0] != "http":
        # The message leaves the URL out, because it may contain a password.
        advice = "use http://[USER:PASSWORD@]HOST:PORT, or add the master to NO_PROXY"
        names = "%s_PROXY or ALL_PROXY" % scheme.upper()
        raise Failure(REJECTED, "%s is not an http:// URL; %s" % (names, advice))
    parts = urlsplit(url)
    login = basic(unquote(parts.username or ""), unquote(parts.password or ""))["authorization"]
    return origin[1:], {"proxy-authorization": login} if parts.username else {}


class Channel(object):
    def __init__(self, endpoint):
        self._tls, self._proxies = endpoint.tls, endpoint.proxies
        self._http = self._socket = self._proxy = self.url = self.response = None
        self._reusable_until = 0
        self._is_interrupted = False

    # Sets `url` and `response`, whose body is unread.
    def post(self, url, headers, body):
        is_reusable = now() < self._reusable_until and url == self.url and self._http.sock
        self.url, self._reusable_until = url, 0
        with self._failures():
            if not is_reusable:
                self._connect(*origin_of(url))
            if self._is_interrupted:
                raise Failure(TEMPORARY, "the request was canceled")
            parts = urlsplit(url)
            target = url if self._is_relayed else parts.path + (parts.query and "?" + parts.query)
            self._http.request("POST", target, body, dict(headers, **self._proxy_login))
            self.response = self._http.getresponse()

    def header(self, name):
        return self.response.getheader(name, "")

    # Returns the start of the body. The status code has the meaning, so a broken body is no error.
    def text(self):
        try:
            data = self.response.read(TEXT_BYTES_MAX)
        except NETWORK_ERRORS:
            return ""
        if self.response.isclosed():
            self._reusable_until = now() + IDLE_SECONDS_MAX
        return to_str(data).strip()

    # Reads RecordIO, in exact sizes: a larger read would wait for the next event.
    def next_record(self):
        length = 0
        for digit in iter(lambda: self._read(1), b"\n"):
            length = length * 10 + ord(digit) - ord("0")
            if not digit.isdigit() or length > RECORD_BYTES_MAX:
                raise Failure(TEMPORARY, "%s sent no Mesos event stream" % describe(self.url))
        return self._read(length)

    # None means forever.
    def allow_silence(self, seconds):
        self._socket.settimeout(seconds)

    # Reads return the data that has arrived, and then fail.
    def interrupt(self):
        self._is_interrupted = True
        connected = self._socket
        try:
            # The method of a TLS socket would also turn off decryption.
            if connected:
                _socket.socket.shutdown(connected, socket.SHUT_RDWR)
        except EnvironmentError:
            pass  # The connection has already ended.

    def close(self):
        for resource in filter(None, (self.response, self._http)):
            resource.close()
        self._socket = None

    def _connect(self, scheme, host, port):
        self.close()
        proxy, login = _proxy_for(self._proxies, scheme, host, port)
        self._proxy, address = proxy, proxy or (host, port)
        # A proxy relays plain requests, and tunnels TLS.
        self._is_relayed = proxy and scheme == "http"
        self._proxy_login = login if self._is_relayed else {}
        if scheme == "https":
            http = httplib.HTTPSConnection(*address, timeout=TIMEOUT_SECONDS, context=self._tls)
            if proxy:
                http.set_tunnel(host, port, login)
        else:
            http = httplib.HTTPConnection(*address, timeout=TIMEOUT_SECONDS)
        self._http = http
        http.connect()
        # Python 2.7 wraps the socket, and disables the wrapper if the response ends the connection.
        self._socket = getattr(http.sock, "_sock", http.sock)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # In Python 2.7, child processes would keep the stream open after this one has ended.
        fcntl.fcntl(self._socket.fileno(), fcntl.F_SETFD, fcntl.FD_CLOEXEC)

    def _read(self, size):
        with self._failures():
            data = self.response.read(size)
        if len(data) < size:
            raise Failure(TEMPORARY, "%s closed the event stream" % describe(self.url))
        return data

    @contextlib.contextmanager
    def _failures(self):
        try:
            yield
        except NETWORK_ERRORS as error:
            raise connection_failure(self.url, self._proxy, error)
