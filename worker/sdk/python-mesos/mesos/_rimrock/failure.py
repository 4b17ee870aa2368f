"""Why a request or an event stream failed."""

import re
import ssl

# A new connection may help. The server may or may not have processed the request.
TEMPORARY = "TEMPORARY"
# The server rejected the request, and would do so again.
REJECTED = "REJECTED"
# The server rejected the credentials, or we rejected its certificate.
UNAUTHENTICATED = "UNAUTHENTICATED"


class Failure(Exception):
    def __init__(self, kind, message):
        Exception.__init__(self, message)
        self.kind = kind


# Omits the query: after a redirect to a sign-in page, it may contain a token.
def describe(url):
    return re.sub(r"[?#].*", "", url)


def connection_failure(url, proxy, error):
    is_untrusted = getattr(error, "reason", None) == "CERTIFICATE_VERIFY_FAILED"
    if is_untrusted or isinstance(error, ssl.CertificateError):
        message = "the certificate of %s is not trusted (%s); for a private CA, set RIMROCK_CA"
        return Failure(UNAUTHENTICATED, message % (describe(url), error))
    route = describe(url) + (" through the proxy %s:%d" % proxy if proxy else "")
    return Failure(TEMPORARY, "the connection to %s failed: %r" % (route, error))


def response_failure(url, status, text, kind=None):
    if re.match(r"(?i)\s*<(!doctype|html)", text):
        text = "the server is unavailable" if status >= 500 else "a web page"
    message = "%s (HTTP %d from %s)" % (text, status, describe(url))
    return Failure(kind or _kind_of(status, text.lower()), message.strip())


# The same rules as `codeOfStatus` in the TypeScript SDK.
def _kind_of(status, text):
    if status == 401:
        return UNAUTHENTICATED
    # A validation error may quote any text from the call.
    if status == 400 and not text.startswith("failed to validate"):
        return TEMPORARY if re.search(r"\bstream\b|framework cannot be found", text) else REJECTED
    if status == 403 and "not subscribed" in text:
        return TEMPORARY
    return TEMPORARY if status in (408, 425) or (status >= 500 and status != 501) else REJECTED
