"""Programs that use `Client.executor`. The first argument names one, and the rest are its own."""

import importlib
import logging
import os
import random
import re
import signal
import sys
import tempfile
import threading
import time
from concurrent.futures import BrokenExecutor, CancelledError, TimeoutError, as_completed, wait
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from resource import RUSAGE_SELF, getrusage
from types import SimpleNamespace
from unittest import TestCase
from zlib import crc32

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
    sys.path.append(str(folder))
    sent = __import__("sent")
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
        with raises(ModuleNotFoundError, "'absent' on the worker. Install it with"):
            result(__import__, "absent")
        with raises(ValueError, "result takes 1025 MiB, and the limit is 1024 MiB"):
            result(bytes, 1025 << 20)
        with raises(ValueError, "call takes 1025 MiB"):
            result(len, bytes(1025 << 20))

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


model = None
loads = []
rate = 1
table = {}
MISSING = object()
lock = threading.Lock()


class Node:
    def __init__(self, parent=None):
        self.parent = parent


root = Node()
leaves = [Node(root)]


def load(name):
    global model
    model = name


def predict(_):
    loads.append(None)
    return model, rate, len(loads)


def is_missing(value=MISSING):
    return value is MISSING


@cache
def fibonacci(n):
    return n if n < 2 else fibonacci(n - 1) + fibonacci(n - 2)


class Counted:
    """Counts how often it is pickled here, and unpickled on a worker."""

    def __reduce__(self):
        os.environ["PICKLED"] = os.getenv("PICKLED", "") + "x"
        return os.system, ("printf x >>loaded",)


def globals_persist():
    global rate
    with executor(max_workers=1, mem="512M", initializer=load, initargs=["weights"]) as pool:

        def result(*call):
            return pool.submit(*call).result()

        assert list(pool.map(predict, range(3))) == [("weights", 1, n) for n in (1, 2, 3)]
        # Each call sees the value at its submission, and the worker keeps the other globals.
        futures = [pool.submit(predict, rate := n) for n in (2, 3)]
        assert [it.result() for it in futures] == [("weights", 2, 4), ("weights", 3, 5)]
        assert result(is_missing) and result(lambda: leaves[0].parent is root)
        assert result(fibonacci, 80) == 23416728348467685
        assert result(lambda: fibonacci.cache_info().currsize) == 81
        # An argument is a copy, also if a global has the same object.
        assert [result(lambda it: it.append(0) or len(it), leaves) for _ in "ab"] == [2, 2]
        method = Node.__init__
        assert type(result(Node)) is Node and Node.__init__ is method
        with raises(TypeError, "in the global 'lock'. Create it on the workers"):
            result(lambda: lock.locked())

        table.update({str(n): [n] for n in range(300_000)}, counted=Counted())
        futures = [pool.submit(lambda key: table[key], str(n)) for n in range(100)]
        assert [it.result() for it in futures] == [[n] for n in range(100)]
        assert len(os.environ["PICKLED"]) < 10 and result(Path("loaded").read_text) == "x"
        table["1"] = "changed"
        assert result(lambda key: table[key], "1") == "changed"

    with executor(max_workers=1, max_tasks_per_child=2, initializer=load, initargs=[0]) as pool:
        assert [it[::2] for it in pool.map(predict, range(3))] == [(0, 1), (0, 2), (0, 1)]
    failure = raises(BrokenExecutor, "(?s)initializer has failed.*invalid literal")
    with executor(initializer=int, initargs=["x"]) as pool, failure:
        pool.submit(int).result()


@dataclass
class Settings:
    model = None

    def get(self):
        return Settings.model

    class Inner:
        def get(self):
            return rate


class Plugin:
    def __init_subclass__(cls):
        plugins[cls.__name__] = cls


plugins = {}


class Exporter(Plugin):
    pass


sizes = []
state = {"sizes": sizes, "model": None, is_missing: "function"}
seed = 0
connection = threading.Lock()


def prepare():
    global seed, connection
    state["model"] = Settings.model = "weights"
    seed, connection = os.getpid(), "open"


def shared_objects():
    global seed, max
    with executor(max_workers=1, initializer=prepare) as pool:

        def result(*call):
            return pool.submit(*call).result()

        assert result(lambda: (state["model"], connection)) == ("weights", "open")
        assert result(lambda: sizes.append(1) or state["sizes"]) == [1]
        assert result(lambda: (state["model"], state[is_missing], sizes)) == (
            "weights",
            "function",
            [1],
        )
        pid = result(os.getpid)
        assert result(Settings().get) == result(Settings().get) == "weights"
        assert result(is_missing, MISSING)
        assert result(lambda it: type(it) is plugins["Exporter"], Exporter())
        method = Settings.Inner.get
        assert result(lambda: Settings.Inner()).get() == rate and Settings.Inner.get is method
        seed = 1
        assert result(lambda: seed) == result(os.getpid) == pid
        max = min
        assert result(lambda: max(1, 2)) == 1  # noqa: F821
        del max
        assert result(lambda: max(1, 2)) == 2  # noqa: F821

        futures = [
            pool.submit(state.update(n=n) or (lambda: (state["model"], state["n"]))) for n in (1, 2)
        ]
        assert [it.result() for it in futures] == [("weights", 1), ("weights", 2)]
        table.update(dict.fromkeys(range(10_000)))
        futures = [pool.submit(table.update({0: n}) or (lambda: table[0])) for n in range(5)]
        assert [it.result() for it in futures] == list(range(5))
        with raises(ModuleNotFoundError, ""):
            result(fail_with, lambda: ModuleNotFoundError(name="absent"))


config = {"train": {}, "test": {}}
train, test = config["train"], config["test"]
sample = [1]


class Late:
    """It can be unpickled only after the initializer has run."""

    def __reduce__(self):
        return os.getenv, ("PREPARED",)


late = Late()


def configure():
    os.environ["PREPARED"] = "yes"
    train["size"] = len(sample)


def initializer_order():
    global sample
    with executor(max_workers=1, initializer=configure, max_tasks_per_child=1) as pool:
        del sample
        assert pool.submit(lambda: late).result() == "yes"
        assert pool.submit(lambda: config["train"] is train and train).result() == {"size": 1}
        assert pool.submit(lambda: config["train"]).result() == {"size": 1}
    sample = [1]  # noqa: F841
    with executor(max_workers=1, initializer=configure) as pool:
        calls = [lambda: (config, train, os.getpid()), lambda: (config, test, os.getpid())]
        assert len({pool.submit(it).result()[2] for it in calls * 4}) <= 2


counts = {}
report = {"counts": counts, "step": 0}


def count():
    counts["calls"] = counts.get("calls", 0) + 1
    return counts["calls"]


def former_partners():
    global report

    def load():
        report["counts"]["model"] = "M" if report["counts"] is counts else None

    with executor(max_workers=1, initializer=load) as pool:
        report["step"] = -1
        assert pool.submit(lambda: counts.get("model")).result() == "M"
    with executor(max_workers=1) as pool:
        assert pool.submit(lambda: report["counts"] is counts).result()
        steps = (report.update(step=n) or pool.submit(count).result() for n in (1, 2, 3))
        assert list(steps) == [1, 2, 3]
        assert pool.submit(lambda: report["counts"] is counts).result()
        report = Unloadable()
        assert pool.submit(count).result() == 1


class Unloadable:
    def __reduce__(self):
        return int, ("x",)


def modules():
    """The edits come before a worker starts, so it must use what the calls bring."""
    folder = Path(tempfile.mkdtemp())
    (folder / "shapes").mkdir()
    files = {
        "helpers.py": "from shapes.sizes import size\ndef version(): return 1, size()",
        "shapes/__init__.py": "",
        "shapes/size.txt": "7",
        "shapes/sizes.py": "def size(): return open(__file__[:-4] + '.txt').read()",
        "lazy.py": "value = 3",
        "unused.py": "key = 'secret'",
    }
    for name, text in files.items():
        (folder / name).write_text(text)
    sys.path.append(str(folder))
    sys.dont_write_bytecode = True
    helpers, _ = __import__("helpers"), __import__("unused")

    def import_lazily():
        import lazy

        return lazy.value

    with executor(max_workers=1) as pool, TestCase().assertLogs("rimrock") as logged:
        futures = [pool.submit(helpers.version), pool.submit(import_lazily)]
        (folder / "helpers.py").write_text(files["helpers.py"].replace("1,", "2,"))
        (folder / "lazy.py").unlink()
        assert [it.result() for it in futures] == [(1, "7"), 3]
        assert not pool.submit(os.path.exists, "unused.py").result()
        (folder / "shapes/size.txt").write_text("8")
        time.sleep(1)  # Files are checked at most this often.
        assert pool.submit(helpers.version).result() == (1, "8")
        importlib.reload(helpers)
        assert pool.submit(helpers.version).result() == (2, "8")

        def import_late():
            return importlib.import_module("late").value

        assert isinstance(pool.submit(import_late).exception(), ModuleNotFoundError)
        (folder / "late.py").write_text("value = 4")
        importlib.invalidate_caches()
        assert pool.submit(import_late).result() == 4
    # On a busy machine, the executor also explains why its worker starts slowly.
    others = [line for line in logged.output if "waiting for a worker" not in line]
    assert len(others) == 1 and "importlib.reload(helpers)" in others[0], logged.output


def packages():
    wheel = next(Path(sys.executable).parent.parent.glob("wheels/*.whl"))
    with executor(pip=["--no-index", wheel.name], files=[wheel]) as pool:
        assert pool.submit(lambda: __import__("six").__version__).result() == "1.16.0"
    failure = raises(BrokenExecutor, "pip has failed: ERROR: No matching distribution")
    with executor(pip=["--no-index", "absent"]) as pool, failure:
        pool.submit(int).result()
    # On a local cluster, workers have this program's environment.
    with executor(python=None) as pool:
        assert pool.submit(lambda: sys.prefix).result() == sys.prefix


def large_data(problem=""):
    from rimrock._pool_exchange import Exchange

    asked, receive = [], Exchange.receive
    Exchange.receive = lambda *args: asked.append(args[1:3]) or receive(*args)
    data, rows = bytearray(os.urandom(9 << 20)), [{"id": n} for n in range(300_000)]
    with executor(mem="512M", max_workers=1) as pool:
        if problem == "program":
            pool._manager._bucket._path = "/absent"
        elif problem == "worker":
            pool._manager._bucket.id = "invalid"

        def call(name, data, rows):
            data[0] ^= 1
            return len(name), crc32(data), len(rows)

        before = getrusage(RUSAGE_SELF).ru_maxrss
        futures = [pool.submit(call, "x" * n, data, rows) for n in range(30)]
        assert getrusage(RUSAGE_SELF).ru_maxrss - before < 100 << 10
        # A call has the data as it was at its submission.
        data[0] ^= 1
        assert [it.result() for it in futures] == [(n, crc32(data), 300_000) for n in range(30)]
        wanted = [key for kind, key in asked if kind == "WANT"]
        assert len(set(wanted)) < 10 and (problem or len(wanted) == len(set(wanted))), wanted
        assert pool.submit(lambda it: it[::-1], data).result() == data[::-1]
        assert ("STORED" in dict(asked)) == (not problem)


def different_data():
    """More than the program keeps in memory, and more than a worker keeps on disk."""
    with executor(max_workers=1) as pool:
        before = getrusage(RUSAGE_SELF).ru_maxrss
        futures = [pool.submit(crc32, bytearray([n]) * 4_000_000) for n in range(150)]
        assert getrusage(RUSAGE_SELF).ru_maxrss - before < 250 << 10
        assert [it.result() for it in futures] == [
            crc32(bytes([n]) * 4_000_000) for n in range(150)
        ]
        assert len(pool.submit(os.listdir, ".rimrock-parts").result()) < 140


def interrupted():
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with executor(max_workers=1) as pool:
        for wait_for in (lambda it: it[1].result(), wait, lambda it: list(as_completed(it))):
            futures = [pool.submit(time.sleep, 600) for _ in range(3)]
            while not futures[0].running():
                time.sleep(0.05)
            threading.Timer(0.3, signal.pthread_kill, [threading.get_ident(), 2]).start()
            with raises(KeyboardInterrupt, ""):
                wait_for(futures)
            assert pool.submit(abs, -1).result(30) == 1
            for future in futures:
                with raises(CancelledError, ""):
                    future.result(0)
        # A call's own KeyboardInterrupt stops nothing.
        first, second = pool.submit(fail_with, KeyboardInterrupt), pool.submit(task_id, 0.5)
        with raises(KeyboardInterrupt, ""):
            first.result()
        assert second.result()


def printing():
    with executor(max_workers=1) as pool:
        pool.submit(os.system, "echo from a program; echo to stderr >&2").result()
        print("after the call", flush=True)
        pool.submit(print, "é" * 2_000_000).result()
        assert re.fullmatch(r"<rimrock.PoolExecutor pool-\w+, open: 1 workers, .*>", repr(pool))
        assert pool.submit(os.getenv, "OMP_NUM_THREADS").result() == "1"


def abandoned():
    future = executor().submit(task_id, 0.5)
    assert future.result()
    while threading.active_count() > 1:
        time.sleep(0.1)


def with_joblib():
    from joblib import Parallel, delayed

    # scikit-learn sends warning filters, which may name a package that only this program has.
    with executor() as pool:
        category = __import__("joblib.memory").memory.JobLibCollisionWarning
        assert pool.submit(lambda it: it.__name__, category).result() == category.__name__
    with executor(python=None, mem="256M") as pool, pool.joblib():
        assert all(it.startswith("pool-") for it in Parallel()(delayed(task_id)() for _ in "abc"))
        with raises(OwnError, ""):
            Parallel()([delayed(fail_with)(OwnError), delayed(time.sleep)(600)])
        assert Parallel()(delayed(abs)(-n) for n in range(500)) == list(range(500))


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
    sizes = ({"max_workers": 0}, {"mem": "much"}, {"cpus": -1}, {"max_tasks_per_child": 0})
    for options in (*sizes, {"pip": "numpy"}, {"initializer": 1}, {"cpu": 1}):
        with raises((ValueError, TypeError), f"{next(iter(options))} must be|executor.. got"):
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
