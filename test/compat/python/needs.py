"""needs.py SCRIPT OPTIONS: runs a shell script as a run and in an executor, with the same options.

It prints a line of JSON for each: the script's output, or the error.
"""

import json
import signal
import subprocess
import sys

import rimrock

script, options = sys.argv[1], {"cpus": 0.1, "mem": "128M", **json.loads(sys.argv[2])}
client = rimrock.Client()
signal.alarm(90)


def as_run():
    return client.submit(script, **options).wait().logs()


def as_call():
    with client.executor(python="/usr/bin/python3", max_workers=1, **options) as pool:
        return pool.submit(subprocess.check_output, script, shell=True, text=True).result()


for way in (as_run, as_call):
    try:
        print(json.dumps(way().strip()))
    except (rimrock.RimrockError, rimrock.RunFailedError, RuntimeError) as error:
        print(json.dumps(f"{type(error).__name__}: {error}"))
