"""Programs that use `Client.executor`. The first argument names one, and the rest are its own."""

import logging
import os
import random
import signal
import sys
import tempfile
import threading
import time
from concurrent.futures import BrokenExecutor, TimeoutError, as_completed, wait
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from unittest import TestCase

import rimrock

raises = TestCase().assertRaisesRegex
logging.basicConfig(format="%(message)s")


def executor(**options):
    usual = {"cpus": 0.1, "mem": "128M", "max_workers": 2, "python": "/usr/bin/python3"}
    return rimrock.Client().executor(**{**usual, **options})


def task_id(seconds=0):
    time.sleep(seconds)
    return os.environ["MESOS_EXECUTOR_ID"]


class OwnError(Exception):
    pass


@dataclass(frozen=True)
class FrozenError(Exception):
    pass


class OddError(Exception):
    def __init__(self, first, second):
        super().__init__(f"{first} and {second}")


def fail_with(make):
    raise make()


def usual():
    folder = Path(tempfile.mkdtemp())
    (folder / "sent.py").write_text("def double(x): return 2 * x")
    (folder / "unsent.py").write_text("def double(x): return 2 * x")
    sys.path.append(str(folder))
    sent, unsent = __import__("sent"), __import__("unsent")
    with executor(files=[folder / "sent.py"], env={"COLOR": "red"}) as pool:

        def result(*call):
            return pool.submit(*call).result()

        assert list(pool.map(sent.double, range(2000))) == list(range(0, 4000, 2))
        assert list(pool.map(pow, range(10), [2] * 10, chunksize=3)) == [n * n for n in range(10)]
        futures = [pool.submit(int, str(n), base=16) for n in (10, 20)]
        assert {it.result() for it in as_completed(futures)} == {16, 32}
        assert result(lambda: print("noise") or os.environ["COLOR"]) == "red"
        large = os.urandom(3 << 20)
        assert result(lambda it: it[::-1], large) == large[::-1]

        with raises(OwnError, "mine") as caught:
            result(fail_with, lambda: OwnError("mine"))
        assert "in fail_with" in str(caught.exception.__cause__)
        assert isinstance(pool.submit(fail_with, FrozenError).exception(), FrozenError)
        for make in (lambda: OwnError(threading.Lock()), lambda: OddError(1, 2)):
            with raises(RuntimeError, r"cannot be pickled: \w+Error: ") as caught:
                result(fail_with, make)
            assert "in fail_with" in str(caught.exception.__cause__)
        with raises(TypeError, "pickle"):
            result(threading.Lock)
        with raises(TypeError, "pickle"):
            result(id, threading.Lock())
        with raises(ModuleNotFoundError, "'unsent' on the worker. Send it with"):
            result(unsent.double, 1)
        with raises(ValueError, "result takes 65.0 MiB, and the limit is 64 MiB"):
            result(bytes, 65 << 20)
        with raises(ValueError, "call takes 65.0 MiB"):
            result(len, bytes(65 << 20))

        futures = [pool.submit(lambda n: os._exit(7) if n == 50 else n, n) for n in range(100)]
        with raises(RuntimeError, "crashed its worker 3 times. Its process exited with 7"):
            futures.pop(50).result()
        assert [it.result() for it in futures] == [n for n in range(100) if n != 50]
        with raises(TimeoutError, ""):
            list(pool.map(time.sleep, [0.5], timeout=0.05))
        last = pool.submit(task_id, 0.2)
    assert last.result(0)
    with raises(RuntimeError, "after shutdown"):
        pool.submit(int)


def canceled():
    with executor(max_workers=1) as pool:
        # The worker pauses until results are delivered.
        assert sum(map(len, pool.map(bytes, [1 << 20] * 12))) == 12 << 20
        list(pool.map(int, range(3000)))
        futures = [pool.submit(time.sleep, 2) for _ in range(200)]
        futures[0].result()
        pool.shutdown(cancel_futures=True)
    assert sum(not it.cancelled() and it.exception() is None for it in futures) < 10


def without_workers():
    for options in ({"max_workers": 0}, {"mem": "much"}, {"cpus": -1}):
        with raises(ValueError, f"{next(iter(options))} must be"):
            executor(**options)
    warned = threading.Event()
    logging.getLogger("rimrock").addFilter(lambda it: "waiting" not in it.msg or not warned.set())
    too_large = executor(cpus=5000)
    first, second = too_large.submit(int), too_large.submit(int)
    with executor(python="python0") as pool, raises(BrokenExecutor, "Python 3.* as 'python0'"):
        pool.submit(int).result()
    assert warned.wait(30)
    assert first.cancel() and wait([first], 5).done
    too_large.shutdown(cancel_futures=True)
    assert second.cancelled()


def other_version():
    rimrock._pool_manager.sys = SimpleNamespace(version_info=(3, 99, 0))
    with executor() as pool, raises(BrokenExecutor, r"It has Python 3\.\d+. .* need Python 3.99"):
        pool.submit(int).result()


def fatal_call():
    def call(n):
        if n == 150:
            os.kill(os.getppid(), signal.SIGKILL)
            time.sleep(60)
        return n

    with executor() as pool:
        futures = [pool.submit(call, n) for n in range(300)]
        with raises(RuntimeError, "crashed its worker 3 times"):
            futures.pop(150).result()
        assert [it.result() for it in futures] == [n for n in range(300) if n != 150]


def out_of_memory():
    with executor() as pool:
        futures = [
            pool.submit(lambda n: len(b"x" * (n << 20)) >> 20, n) for n in [1, 400] + [1] * 40
        ]
        with raises(RuntimeError, "crashed its worker 3 times.*(`mem`|Memory limit)"):
            futures.pop(1).result()
        assert {it.result() for it in futures} == {1}


def slow_after_fast():
    with executor() as pool:
        while len(set(pool.map(task_id, [0] * 500))) < 2:
            pass
        slow = pool.submit(task_id, 20)
        assert len(list(pool.map(task_id, [0] * 200, timeout=15))) == 200
        assert not slow.done()


def frozen_worker():
    def call():
        if task_id().endswith(".1"):
            os.kill(os.getppid(), signal.SIGSTOP)
        return task_id()

    with executor(silence_seconds=10) as pool:
        assert pool.submit(call).result().endswith(".2")


def in_image(image):
    with executor(image=image, files={"note": b"sent"}) as pool:
        assert set(pool.map(os.getenv, ["FROM"] * 100)) == {"image"}
        assert pool.submit(Path("note").read_text).result() == "sent"


def many():
    def call(n):
        time.sleep(0.004)
        return n * n

    with executor(max_workers=4, silence_seconds=30) as pool:
        for n, square in enumerate(pool.map(call, range(10_000))):
            assert square == n * n
            if n % 500 == 0:
                print("done", n, flush=True)
    print("all correct")


def endless(seconds, silence_seconds, worker_seconds):
    times = {"silence_seconds": float(silence_seconds), "worker_seconds": float(worker_seconds)}
    with executor(cpus=1, max_workers=100, **times) as pool:
        for _ in pool.map(time.sleep, [float(seconds)] * 5000):
            print("done", flush=True)


def unclosed():
    future = executor().submit(lambda: print("noise") or task_id(0.5))
    future.add_done_callback(lambda it: print(it.result()))


def lossy_channel():
    from rimrock._pool_channel import Channel

    for seed in range(20):
        chance, wires, got = random.Random(seed), ([], []), ([], [])
        ends = [Channel(wire.append, 60, 0) for wire in wires]
        records = [(n, bytes([n]) * chance.choice([0, 9, 300_000])) for n in range(20)]
        for tick in range(20_000):
            for side, end in enumerate(ends):
                if tick < len(records):
                    end.put(*records[tick])
                end.flush(tick / 10)
                arrived = [it for it in wires[side] for _ in range(chance.choice([0, 1, 1, 1, 2]))]
                wires[side][:] = chance.sample(arrived, len(arrived) // 4)
                for message in arrived:
                    got[side].extend(ends[1 - side].receive(message, tick / 10))
            if tick > len(records) and not any(end.unconfirmed for end in ends):
                break
        assert got == (records, records), f"seed {seed}"


globals()[sys.argv[1]](*sys.argv[2:])
