"""Prints where a Client would connect, and as whom, for each case in the argument."""

import json
import os
import sys

import rimrock
from rimrock import _login

access = _login.Access
trusted = []


def noting_ca(token, variables):
    trusted.append(variables.get("RIMROCK_CA"))
    return access(token, {**variables, "RIMROCK_CA": ""})


_login.Access = noting_ca
for case in json.loads(sys.argv[1]):
    os.environ.clear()
    os.environ.update(case["env"])
    try:
        endpoint = rimrock.Client(**case["args"]).api.endpoint
        sent = endpoint.access.headers()
        print(
            json.dumps([endpoint.url, sent.get("authorization"), sent.get("x-gate"), trusted[-1]])
        )
    except rimrock.RimrockError:
        print('"refused"')
