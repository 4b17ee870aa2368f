"""The URL of a scheduler or executor API. Adds credentials, and follows redirects."""

import os
import re
import time

from .channel import origin_of
from .failure import TEMPORARY, Failure, describe, response_failure

try:
    from urllib.parse import urljoin
except ImportError:
    from urlparse import urljoin

SCHEDULER_PATH = "/api/v1/scheduler"
STREAM_ID = "Mesos-Stream-Id"
PROTOBUF = "application/x-protobuf"
# Cloudflare's browser check rejects Python's default User-Agent.
HEADERS = {"accept": PROTOBUF, "content-type": PROTOBUF, "user-agent": "rimrock-python-mesos"}
REDIRECTS_MAX = 5
NOT_THE_API = "The response is not from the Mesos API."


# Also accepts "mesos://" and "master@" in front, which frameworks pass on from their users.
def scheduler_url(master):
    text = re.sub(r"^(mesos://)?(master@)?", "", str(master).strip())
    forms = "use HOST:PORT, HOST:PORT/PATH, or an http or https URL"
    if text.startswith("zk://"):
        problem = "Rimrock does not use ZooKeeper, so the master cannot be a zk:// address: "
        raise ValueError(problem + forms)
    if "@" in text:
        raise ValueError("the master's address must not contain credentials: set RIMROCK_TOKEN")
    url = "http://" + text if re.match(r"[^/]+:\d+(/|$)", text) else text
    if not origin_of(url) or re.search(r"[^!-~]", url):
        raise ValueError("'%s' is not a master's address: %s" % (master, forms))
    return describe(url).rstrip("/") + SCHEDULER_PATH


class Endpoint(object):
    # `credentials` is a function that returns headers, and `tls` an SSLContext.
    def __init__(self, url, credentials, tls=None):
        self.url, self._credentials, self.tls = url, credentials, tls
        # An executor's agent is on the same machine.
        self.proxies = dict(os.environ) if url.endswith(SCHEDULER_PATH) else {}
        self._has_subscribed = False

    # Leaves the channel at the start of the events. Its URL is then the leader's.
    def subscribe(self, channel, call):
        self._post(channel, self.url, {}, call)
        self._has_subscribed = True

    # Sends a call that belongs to the stream on the channel `events`.
    def call(self, channel, events, call):
        self._post(channel, events.url, _stream_headers(events), call)
        # The status is not enough: Mesos accepts UPDATE_FRAMEWORK with 200, like a sign-in page.
        if channel.text() and not channel.header("Content-Type").startswith(PROTOBUF):
            raise self._intercepted(channel, NOT_THE_API)

    # Sends several calls in one request. Returns whether the master accepted all of them.
    def batch(self, channel, events, calls):
        headers = {"content-type": "application/recordio", "message-content-type": PROTOBUF}
        headers.update(_stream_headers(events))
        try:
            self._post(channel, events.url, headers, b"".join(b"%d\n" % len(c) + c for c in calls))
        except Failure:
            return False
        return channel.text() == "[%s]" % ",".join(['{"status":202}'] * len(calls))

    def _post(self, channel, first, own_headers, body):
        url, redirects = first, 0
        while redirects <= REDIRECTS_MAX:
            is_own_origin = origin_of(url) == origin_of(self.url)
            headers = dict(HEADERS, **(self._credentials() if is_own_origin else {}))
            channel.post(url, dict(headers, **own_headers), body)
            status, is_foreign = channel.response.status, _is_foreign(channel, first)
            if status // 100 == 2 and not is_foreign:
                return
            text = channel.text()
            if status // 100 == 3:
                url, redirects = self._redirect(channel), redirects + 1
            elif is_foreign:
                raise self._intercepted(channel, NOT_THE_API)
            elif status == 429:
                # The server has not processed the call, so any call can be repeated.
                seconds = channel.header("Retry-After")
                time.sleep(int(seconds) if re.match(r"[1-9]\d{0,3}$", seconds) else 1)
            elif status == 401 and not is_own_origin:
                hint = "Credentials are not sent after a redirect. Use its target as the master."
                raise response_failure(url, status, hint)
            else:
                raise response_failure(url, status, text)
        raise Failure(TEMPORARY, "too many redirects from %s: no master leads" % describe(first))

    def _redirect(self, channel):
        target = urljoin(channel.url, channel.header("Location"))
        loses_tls = channel.url.startswith("https:") and not target.startswith("https:")
        if channel.response.status in (307, 308) and origin_of(target) and not loses_tls:
            return target
        raise self._intercepted(channel, "The request was redirected to %s." % describe(target))

    # Before the first subscription, a refusal means that a setting is wrong, and is final.
    def _intercepted(self, channel, what):
        hint = " If that is a sign-in page, set RIMROCK_HEADERS to what your access proxy requires."
        status = channel.response.status
        kind = TEMPORARY if self._has_subscribed or status // 100 == 2 else None
        return response_failure(channel.url, status, what + hint, kind)


def _stream_headers(events):
    return {STREAM_ID: events.header(STREAM_ID)} if events.header(STREAM_ID) else {}


# Whether a proxy or a sign-in page responded in place of the master.
def _is_foreign(channel, first):
    if channel.header(STREAM_ID):
        return False
    if channel.url != first and not describe(channel.url).endswith(SCHEDULER_PATH):
        return True
    # A proxy's limits and outages mean the same as the master's. 202 has no body to judge by.
    status = channel.response.status
    is_page = channel.header("Content-Type").startswith("text/html")
    return is_page and status not in (202, 413, 429) and status < 500
