"""One round of the benchmark `python-pool` for one system. Prints its figures as JSON."""

import json
import os
import sys
import time
from contextlib import contextmanager
from functools import partial
from operator import getitem
from statistics import median

WORKERS = 2
DATA_BYTES = 10_000_000


@contextmanager
def rimrock_map():
    from rimrock import Client

    started = time.perf_counter()
    with Client().executor(cpus=1, mem="1G", max_workers=WORKERS, python=sys.executable) as pool:
        yield started, lambda function, items: list(pool.map(function, items))


@contextmanager
def dask_map():
    from distributed import Client, LocalCluster
    from rimrock import Client as Rimrock

    started = time.perf_counter()
    settings = {"host": "127.0.0.1", "dashboard_address": None, "silence_logs": 50}
    with LocalCluster(n_workers=0, **settings) as cluster, Client(cluster) as client:
        worker = [sys.executable, "-m", "distributed.cli.dask_worker", cluster.scheduler_address]
        worker += ["--nthreads=1", "--no-nanny", "--no-dashboard", "--host=127.0.0.1"]
        run = Rimrock().submit(worker, cpus=1, mem="1G", instances=WORKERS)
        try:
            yield started, lambda f, items: client.gather(client.map(f, items, pure=False))
        finally:
            run.kill()


def worker_id(seconds):
    time.sleep(seconds)
    return os.getpid()


def seconds_of(work):
    started = time.perf_counter()
    work()
    return time.perf_counter() - started


def moving_data(map_all):
    """Each measurement has new random bytes, so that neither compression nor a cache helps."""

    def median_ms(work):
        return 1000 * median(seconds_of(partial(work, os.urandom(DATA_BYTES))) for _ in range(5))

    return {
        "argumentMs": median_ms(lambda data: map_all(len, [data])),
        "resultMs": median_ms(lambda _: map_all(os.urandom, [DATA_BYTES])),
        "sharedMs": median_ms(lambda data: map_all(partial(getitem, data), range(100))),
    }


def measure(system, calls, sleeps):
    with {"Rimrock": rimrock_map, "Dask": dask_map}[system]() as (started, map_all):
        assert map_all(abs, [-1]) == [1]
        first = time.perf_counter() - started
        while len(set(map_all(worker_id, [0.05] * 20))) < WORKERS:
            pass
        results = []
        empty = seconds_of(lambda: results.extend(map_all(abs, range(calls))))
        assert results == list(range(calls))
        sleeping = seconds_of(lambda: map_all(time.sleep, [0.1] * sleeps))
        data = moving_data(map_all)
    ideal = 0.1 * sleeps / WORKERS
    return {
        "firstMs": 1000 * first,
        "rate": calls / empty,
        "percent": 100 * ideal / sleeping,
        **data,
    }


if __name__ == "__main__":
    print(json.dumps(measure(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))))
