"""Credentials, extra headers and trusted CAs, from the same variables as the rimrock command."""

# Invalid settings raise ValueError. No message quotes a secret.

import base64
import os
import re
import ssl

from .process import log
from .wire import to_bytes, to_str

HEADER = re.compile(r"([A-Za-z0-9_!#$%&'*+.^`|~-]+):\s*([\t -~]+)$")
RESERVED = re.compile(
    r"(accept|authorization|connection|content-.*|expect|host|transfer-encoding|upgrade)$"
)
# Rimrock's and OpenID Connect's tokens are JWTs. Any other secret is a password.
TOKEN = re.compile(r"\s*eyJ[\w-]+\.[\w-]+\.[\w-]+\s*$")
# Python has no name for this flag of OpenSSL before 3.10.
PARTIAL_CHAIN = 0x80000


def variable(name):
    return os.environ.get(name) or None


def bearer(token, source):
    if not re.match(r"\s*[!-~]+\s*$", token):
        raise ValueError("the token in %s is empty, or contains invalid characters" % source)
    return {"authorization": "Bearer " + str(token.strip())}


def basic(principal, password):
    pair = to_bytes(principal) + b":" + to_bytes(password)
    return {"authorization": "Basic " + to_str(base64.b64encode(pair))}


def tls_context():
    context = ssl.create_default_context()
    # Accepts the same private authorities as the rimrock command, such as an issuing CA alone.
    context.verify_flags = context.verify_flags & ~ssl.VERIFY_X509_STRICT | PARTIAL_CHAIN
    try:
        if variable("RIMROCK_CA"):
            context.load_verify_locations(variable("RIMROCK_CA"))
    except EnvironmentError as error:
        raise ValueError("cannot use RIMROCK_CA %s: %s" % (variable("RIMROCK_CA"), error))
    return context


class MasterAccess(object):
    # Without a Mesos Credential, the variables apply.
    def __init__(self, credential):
        self._headers = dict(_extra_headers())
        self._token_file = None
        if credential is None:
            self._use_variables()
        elif TOKEN.match(credential.secret):
            self._headers.update(bearer(credential.secret, "the secret"))
        else:
            self._headers.update(basic(credential.principal, credential.secret))

    # Reads the token file for every request, so that the token can be renewed.
    def headers(self):
        try:
            self._read_token_file()
        except ValueError as error:
            # The file may be in the middle of being replaced.
            log("%s; using the previous token" % error)
        return self._headers

    def _use_variables(self):
        token, self._token_file = variable("RIMROCK_TOKEN"), variable("RIMROCK_TOKEN_FILE")
        principal, password = variable("RIMROCK_PRINCIPAL"), variable("RIMROCK_PASSWORD")
        given = [it for it in (token, self._token_file, principal) if it]
        if len(given) > 1 or bool(principal) != bool(password):
            raise ValueError(
                "set only one of RIMROCK_TOKEN, RIMROCK_TOKEN_FILE, and RIMROCK_PRINCIPAL with "
                "RIMROCK_PASSWORD"
            )
        if token:
            self._headers.update(bearer(token, "RIMROCK_TOKEN"))
        if principal:
            self._headers.update(basic(principal, password))
        self._read_token_file()

    def _read_token_file(self):
        try:
            if self._token_file:
                with open(self._token_file, "rb") as source:
                    self._headers.update(bearer(to_str(source.read()), "RIMROCK_TOKEN_FILE"))
        except EnvironmentError as error:
            raise ValueError("cannot read RIMROCK_TOKEN_FILE: %s" % error)


def _extra_headers():
    for number, line in enumerate(os.environ.get("RIMROCK_HEADERS", "").splitlines(), 1):
        if line.strip()[:1] in ("", "#"):
            continue
        header, where = HEADER.match(line.strip()), "RIMROCK_HEADERS: line %d" % number
        if not header:
            raise ValueError(where + " is not in the form 'Name: value', in ASCII")
        if RESERVED.match(header.group(1).lower()):
            raise ValueError("%s sets %s, which is reserved" % (where, header.group(1)))
        yield header.group(1).lower(), header.group(2)
