# A pool's framework. It launches workers for the queued calls, and deals the calls out to them.
#
# 1. An unfinished call is in the queue, or at exactly one worker.
# 2. The manager's thread owns the workers and completes the futures. It never waits for a request.
from __future__ import annotations

import sys
import threading
import time
from collections import OrderedDict, deque
from concurrent.futures import BrokenExecutor, CancelledError
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from itertools import islice
from typing import Any, Callable, Literal
from uuid import uuid4

from . import messages as m
from ._api import Api
from ._connection import log
from ._error import RimrockError
from ._pool_channel import Channel
from ._pool_exchange import RECORDS, PoolBucket
from ._pool_future import CALLS_MAX, Call
from ._pool_launch import Launch, Setup
from ._pool_parts import LARGE_BYTES, Parts
from ._pool_peer import Peer
from ._reconciliation import is_terminal
from ._resources import take_resources
from ._scheduler import Scheduler

_TRIES = 3
_AHEAD_BYTES_MAX = 2 << 20
# Without a bucket, each large part on its way has up to 1 MiB in the master's memory.
_TRAVELING_PARTS_MAX = 6
_END_SECONDS = 5.0
# An agent on which a worker cannot start is avoided. If none has worked yet, the pool fails once
# so many agents are, or no other has had room for a while.
_AVOID_SECONDS = 60.0
_AVOIDED_MAX = 20
_OTHER_AGENT_SECONDS = 2.0
_EXPLAIN_SECONDS = 5.0


class Manager:
    def __init__(self, api: Api, launch: Launch, setup: Setup, parts: Parts) -> None:
        self._api, self._launch, self._setup, self._parts = api, launch, setup, parts
        #: That of the last `submit`. A notebook shows what is printed in it below that cell.
        self.context = copy_context()
        #: Guards `queue`, and the changes of `state` and `failure`. It is reentrant, because
        #: the garbage collector may cancel the futures of an abandoned `map` at any point.
        self.lock = threading.RLock()
        #: Cancels the calls that come back from workers, which count as running already.
        self.cancels_queued = False
        self.queue: OrderedDict[int, Call] = OrderedDict()
        self.state: Literal["OPEN", "DRAINING", "ABORTED"] = "OPEN"
        self.failure: str | None = None
        self.has_news, self.has_started = threading.Event(), threading.Event()
        self._has_ended, self.has_stopped = threading.Event(), threading.Event()
        self._events: deque[m.SchedulerEvent] = deque()
        self._stops: deque[Callable[[Call], bool]] = deque()
        self._bucket = PoolBucket(api, launch.role, self.has_news)
        self._has_explained_speed = False
        self._stepped_at = time.time()
        self._workers: dict[str, Peer] = {}
        self._prefix = f"{launch.name}-{uuid4().hex[:6]}"
        self._launched = 0
        self._has_worked = False
        # By agent ID: when a worker could not start there, and why.
        self._avoided: dict[str, tuple[float, str]] = {}
        self._claimed: object = None
        self._framework_id = ""
        self._is_connected = False
        self._scheduler = self._new_scheduler()
        # All start now, because Python 3.12 starts no thread while the program exits.
        self.thread, self._watcher, self._reader = (
            threading.Thread(target=work, name="rimrock-pool", daemon=True)
            for work in (self._manage, self._watch, self._read_events)
        )
        for thread in (self._watcher, self.thread, self._reader):
            thread.start()

    def fail(self, message: str) -> None:
        with self.lock:
            self.failure, self.state = self.failure or message, "ABORTED"
        self.has_news.set()
        self.has_started.set()

    def drain(self) -> None:
        """The pool ends once its calls have."""
        with self.lock:
            if self.state == "OPEN":
                self.state = "DRAINING"
        self.has_news.set()

    def stop(self, is_meant: Callable[[Call], bool]) -> None:
        """Cancels these calls, also if they are running."""
        self._stops.append(is_meant)
        self.has_news.set()

    def summary(self) -> str:
        workers = list(self._workers.values())
        counts = (len(workers), sum(len(it.calls) for it in workers), len(self.queue))
        state = "broken" if self.failure else "open" if self.state == "OPEN" else "shut down"
        return "{}, {}: {} workers, {} calls running, {} queued".format(
            self._prefix, state, *counts
        )

    def _new_scheduler(self) -> Scheduler:
        framework: m.FrameworkInfo = {
            "name": self._launch.needs.framework_name(self._prefix),
            "user": "",
            "roles": [self._launch.role],
            "capabilities": [
                {"type": "MULTI_ROLE"},
                {"type": "RESERVATION_REFINEMENT"},
                {"type": "GPU_RESOURCES"},
            ],
            "checkpoint": True,
            "failover_timeout": self._launch.silence_seconds,
        }
        scheduler = Scheduler(self._api.endpoint, framework)
        scheduler.suppress()
        return scheduler

    def _read_events(self) -> None:
        while not self._has_ended.is_set():
            # The monotonic clock stands still while a laptop sleeps.
            heard_at, is_connected = time.time(), False
            try:
                for event in self._scheduler.subscribe():
                    if is_connected := event["type"] != "DISCONNECTED":
                        heard_at = time.time()
                    self._events.append(event)
                    self.has_news.set()
            except Exception as error:  # noqa: BLE001 (The futures get it.)
                is_removed = isinstance(error, RimrockError) and error.code == "FRAMEWORK_REMOVED"
                is_late = not is_connected and time.time() - heard_at > self._launch.silence_seconds
                if not (is_removed and is_late):
                    return self.fail(str(error))
                log.warning("the pool was disconnected for too long, and starts new workers")
                self._scheduler = self._new_scheduler()

    def _watch(self) -> None:
        """Makes the requests that may take long: explains a wait, and tears the framework down."""
        explained, was_waiting = "", False
        while not self._has_ended.wait(_EXPLAIN_SECONDS / 2):
            workers = list(self._workers.values())
            is_waiting = bool(self.queue) and not any(it.state == "READY" for it in workers)
            if not is_waiting:
                explained = ""
            elif was_waiting and (reason := self._reason(workers)):
                # Later sentences have times, which keep changing.
                if (cause := reason.partition(". ")[0]) != explained:
                    log.warning("%d calls are waiting for a worker: %s", len(self.queue), reason)
                explained = cause
            was_waiting = is_waiting
        # If this fails, the master removes the framework after its failover timeout.
        if self._framework_id:
            with suppress(RimrockError):
                self._scheduler.teardown()
        # If this fails, the cluster deletes what is left after a day.
        with suppress(RimrockError):
            self._bucket.empty()

    def _reason(self, workers: list[Peer]) -> str:
        if starting := [it for it in workers if it.is_starting()]:
            return f"task {starting[0].id} is still starting on {starting[0].hostname}"
        try:
            listed = self._api.call("GET", "/claims", {"framework": self._scheduler.framework_id})
        except RimrockError as error:
            return str(error)
        return " ".join(claim["reason"] for claim in listed["claims"])

    def _manage(self) -> None:
        try:
            while self.state == "OPEN" or (self.state == "DRAINING" and self._count_calls()):
                self._step()
            # Workers that quit by themselves are listed as finished, instead of killed.
            deadline = time.monotonic() + _END_SECONDS
            while self.state == "DRAINING" and time.monotonic() < deadline:
                if all(it.is_starting() for it in self._workers.values()):
                    break
                self._step()
        except BaseException as error:
            self.fail(f"the pool's thread has failed: {error!r}")
            raise
        finally:
            for worker in list(self._workers.values()):
                self._remove(worker)
            if self.queue:
                # A program that is exiting reads no future.
                log.warning("%d calls have failed: %s", len(self.queue), self.failure)
            while call := self._next_call(max_calls=0):
                call.future.set_exception(BrokenExecutor(self.failure))
            self._bucket.close()
            self._has_ended.set()
            self._watcher.join(_END_SECONDS)
            self._scheduler.stop()
            self.has_stopped.set()

    def _count_calls(self) -> int:
        return len(self.queue) + sum(len(it.calls) for it in self._workers.values())

    def _step(self) -> None:
        self.has_news.wait(0.1 if self._workers or self.queue else None)
        self.has_news.clear()
        now = time.monotonic()
        self._notice_sleep()
        while self._stops:
            self._stop(self._stops.popleft())
        offers: list[m.Offer] = []
        for _ in range(len(self._events)):
            event = self._events.popleft()
            if event["type"] == "OFFERS":
                offers += event["offers"]
            else:
                self._handle(event, now)
        self._exchange_parts(now)
        if not self._is_connected or self.state == "ABORTED":
            return
        self._deal(now)
        unused = [offer for offer in offers if not self._launch_on(offer, now)]
        # The claim precedes the workers' QUIT, so it competes for the resources that they free.
        self._claim()
        self._review_avoided(now)
        for offer in unused:
            self._scheduler.decline(offer, {"refuse_seconds": 60})
        for worker in list(self._workers.values()):
            silence = now - worker.channel.heard_at
            if worker.state != "STARTING" and silence > self._launch.silence_seconds:
                self._scheduler.shutdown(worker.agent_id, worker.id)
                self._lose(worker, f"It was silent for {silence:.0f} s", is_crash=False)
            elif worker.state != "STARTING":
                worker.channel.flush(now)
        # What arrives during this pause shares messages.
        time.sleep(0.002)

    def _notice_sleep(self) -> None:
        # The monotonic clock stands still while a laptop sleeps.
        before, self._stepped_at = self._stepped_at, time.time()
        seconds, most = self._stepped_at - before, self._launch.silence_seconds
        busy = [it for it in self._workers.values() if it.calls]
        for worker in self._workers.values() if seconds > most * 5 / 6 else []:
            worker.was_abandoned = True
        if busy and seconds > most * 5 / 6:
            log.warning(
                "this program was asleep or suspended for %.0f s. Workers end after %.0f s without "
                "it, and their calls start again. To allow for longer, raise `silence_seconds`",
                *(seconds, most),
            )

    def _stop(self, is_meant: Callable[[Call], bool]) -> None:
        # Only its agent can end all processes that a call has started.
        for worker in [
            it for it in self._workers.values() if any(map(is_meant, it.calls.values()))
        ]:
            # If the subscription has ended, so have the workers.
            with suppress(RimrockError):
                self._scheduler.kill(worker.id)
            self._remove(worker)
        with self.lock:
            calls = [it for it in list(self.queue.values()) if is_meant(it)]
            running = [it for it in calls if it.future.running() and self.queue.pop(it.id)]
        for call in running:
            call.future.set_exception(CancelledError("the call was interrupted"))
        for call in calls:
            call.future.cancel()

    def _exchange_parts(self, now: float) -> None:
        self._bucket.poll()
        workers = list(self._workers.values())
        # A worker that has become unreachable must not hold up the others' parts.
        heard = [it for it in workers if now - it.channel.heard_at < _END_SECONDS]
        sending = sum(len(it.channel.unconfirmed) > LARGE_BYTES for it in heard)
        receiving = sum(len(it.exchange.wanted) for it in heard)
        for worker in workers:
            worker.complete_results()
            if sending < _TRAVELING_PARTS_MAX:
                sending += worker.exchange.send_next()
            for key in islice(worker.unrequested_parts(), max(0, _TRAVELING_PARTS_MAX - receiving)):
                worker.exchange.want(key)
                receiving += 1
        if self._bucket.problem:
            self._explain_speed(self._bucket.problem)

    def _explain_speed(self, problem: str) -> None:
        if not self._has_explained_speed:
            self._has_explained_speed = True
            log.warning("large data travels slowly, because the bucket cannot be used: %s", problem)

    def _handle(self, event: m.SchedulerEvent, now: float) -> None:
        if event["type"] == "SUBSCRIBED":
            self._is_connected, self._claimed = True, None
            self.has_started.set()
            for it in list(self._workers.values()):
                it.channel.resume(now)
                if event["framework_id"]["value"] != self._framework_id:
                    self._remove(it)
            self._framework_id = event["framework_id"]["value"]
        elif event["type"] == "DISCONNECTED":
            self._is_connected = False
        elif event["type"] == "MESSAGE":
            worker = self._workers.get(event["executor_id"]["value"])
            # A message has pickles, so only the worker's own agent may send it.
            if worker and event["agent_id"] == worker.agent_id:
                records = worker.channel.receive(event["data"], now)
                # Each returned call goes to the head of the queue, so the oldest must come last.
                returned = [it for it in reversed(records) if it[0] == "RETURNED"]
                for kind, *fields in [it for it in records if it[0] != "RETURNED"] + returned:
                    if worker.id in self._workers:
                        self._receive(worker, kind, fields, now)
        elif event["type"] == "UPDATE":
            status = event["status"]
            worker = self._workers.get(status["task_id"]["value"])
            if worker and is_terminal(status["state"]):
                is_crash = status["state"] in ("TASK_FAILED", "TASK_ERROR")
                cause = status.get("message", status["state"])
                if is_crash and worker.is_starting():
                    has_run = status.get("reason") == "REASON_EXECUTOR_TERMINATED"
                    may_lack_python = has_run and worker.state == "STARTING"
                    self._fail_start(worker, self._hinted(cause) if may_lack_python else cause, now)
                else:
                    # The agent ends a task soon after one of its processes ran out of memory.
                    is_blamed = now - worker.crashed_at < _END_SECONDS
                    self._lose(worker, cause, is_crash=is_crash and not is_blamed)

    def _receive(self, worker: Peer, kind: str, fields: list[Any], now: float) -> None:
        if kind == "HELLO" and fields[0] != sys.version_info[:2]:
            kind, fields = "START_FAILED", [self._hinted("It has Python {}.{}".format(*fields[0]))]
        if kind == "DONE":
            self._has_worked = True
            worker.done(*fields)
        elif kind in RECORDS:
            worker.exchange.receive(kind, *fields)
        elif kind == "OUTPUT":
            self.context.copy().run(worker.print, *fields)
        elif kind == "NO_BUCKET":
            self._explain_speed(f"on {worker.hostname}: {fields[0]}")
        elif kind == "START_FAILED":
            self._scheduler.shutdown(worker.agent_id, worker.id)
            self._fail_start(worker, fields[0], now)
        elif kind == "HELLO":
            worker.state, worker.busy_at = "PREPARING", now
            worker.channel.put("SETUP", {**self._setup.settings, "bucket": self._bucket.id})
        elif kind == "READY":
            worker.become_ready(now, self._launch.worker_seconds)
        elif kind == "BROKEN":
            self.fail(f"the initializer has failed on worker {worker.id}:\n{fields[1].rstrip()}")
        elif kind == "CRASHED":
            worker.crashed_at = now
            self._blame(worker.calls.pop(fields[0]), worker, fields[1])
        else:
            worker.measured = 0
            self._requeue(worker.calls.pop(fields[0]))

    def _deal(self, now: float) -> None:
        while self.cancels_queued and (call := self._next_call(max_calls=0)):
            call.future.set_exception(CancelledError())
        workers = [it for it in self._workers.values() if it.state != "LEAVING"]
        total = self._count_calls()
        for worker in sorted(workers, key=lambda it: len(it.calls)):
            if worker.is_starting():
                continue
            is_expired = now - worker.ready_at > self._launch.worker_seconds and worker.function
            if not worker.calls:
                worker.max_calls = CALLS_MAX
            while (
                not is_expired
                and len(worker.calls) < min(worker.window(), total / len(workers))
                and len(worker.channel.unconfirmed) < _AHEAD_BYTES_MAX
                and (call := self._next_call(max_calls=len(worker.calls) + 1))
            ):
                worker.send(call)
            is_over = self.state == "DRAINING" and not total
            if worker.calls:
                worker.busy_at = now
            elif is_expired or is_over or now - worker.busy_at > worker.idle_seconds:
                worker.state = "LEAVING"
                worker.channel.put("QUIT")

    def _next_call(self, max_calls: int) -> Call | None:
        with self.lock:
            while self.queue:
                try:
                    call = next(iter(self.queue.values()))
                except (StopIteration, RuntimeError, KeyError):
                    continue  # The garbage collector has canceled a call meanwhile.
                if call.max_calls < max_calls:
                    break
                future = call.future
                if self.queue.pop(call.id, None) and (
                    future.running() or future.set_running_or_notify_cancel()
                ):
                    return call
        return None

    def _count_wanted(self) -> int:
        workers = [it for it in self._workers.values() if it.state != "LEAVING"]
        uncovered = len(self.queue) - sum(not it.calls for it in workers)
        return max(0, min(uncovered, self._launch.max_workers - len(workers)))

    def _claim(self) -> None:
        # The master does not serve a claim again soon after a launch, so the ID changes with each.
        count, avoided = self._count_wanted(), list(self._avoided)
        claimed = (self._launched, count, avoided)
        if claimed != self._claimed:
            self._claimed = claimed
            claim = self._launch.claim(f"worker-{self._launched + 1}", count)
            self._scheduler.claim([{**claim, "avoided_agents": avoided}] if count else [])
            (self._scheduler.revive if count else self._scheduler.suppress)()

    def _launch_on(self, offer: m.Offer, now: float) -> bool:
        if not self._launch.needs.accepts(offer) or offer["agent_id"]["value"] in self._avoided:
            return False
        tasks, rest, agent_id = [], offer.get("resources", []), offer["agent_id"]
        while self._count_wanted() and (fit := take_resources(rest, self._launch.resources)):
            self._launched += 1
            task_id, rest = f"{self._prefix}.{self._launched}", fit.rest
            send = partial(self._scheduler.message, agent_id, task_id)
            channel = Channel(send, self._launch.silence_seconds, now)
            self._workers[task_id] = Peer(task_id, offer, channel, self._bucket, self._parts)
            tasks.append(self._launch.task(task_id, fit.taken))
        if tasks:
            self._scheduler.launch(offer, tasks)
        return bool(tasks)

    def _hinted(self, cause: str) -> str:
        return (
            f"{cause.rstrip('.')}. Workers need Python {sys.version_info[0]}.{sys.version_info[1]}, "
            f"like this program, as '{self._launch.python}'; set `python` or `image`"
        )

    def _fail_start(self, worker: Peer, cause: str, now: float) -> None:
        self._remove(worker)
        message = (
            f"worker {worker.id} cannot start on {worker.hostname}: {cause.rstrip('.')}. "
            f"See: rimrock logs {worker.id}"
        )
        if worker.agent_id["value"] not in self._avoided:
            log.warning("%s", message)
        self._avoided[worker.agent_id["value"]] = (now, message)

    def _review_avoided(self, now: float) -> None:
        if not self._avoided:
            return
        failed_at, message = max(self._avoided.values())
        is_stuck = self.queue and not self._workers and now - failed_at > _OTHER_AGENT_SECONDS
        is_hopeless = len(self._avoided) >= _AVOIDED_MAX and all(
            it.is_starting() for it in self._workers.values()
        )
        if not self._has_worked and (is_stuck or is_hopeless):
            self.fail(message)
        self._avoided = {k: it for k, it in self._avoided.items() if now - it[0] < _AVOID_SECONDS}

    def _lose(self, worker: Peer, cause: str, *, is_crash: bool) -> None:
        count = len(worker.calls)
        if count and not worker.was_abandoned:
            log.warning("worker %s was lost with %d calls: %s", worker.id, count, cause)
        if is_crash and count == 1:
            self._blame(worker.calls.popitem()[1], worker, cause)
        elif is_crash:
            for call in worker.calls.values():
                call.max_calls = max(1, count // 8)
        self._remove(worker)

    def _remove(self, worker: Peer) -> None:
        del self._workers[worker.id]
        for call in reversed(worker.calls.values()):
            self._requeue(call)

    def _blame(self, call: Call, worker: Peer, cause: str) -> None:
        call.crashes += 1
        if call.crashes < _TRIES:
            return self._requeue(call)
        message = f"the call has crashed its worker {_TRIES} times. {cause.rstrip('.')}"
        call.future.set_exception(RuntimeError(f"{message}. See: rimrock logs {worker.id}"))

    def _requeue(self, call: Call) -> None:
        with self.lock:
            self.queue[call.id] = call
            self.queue.move_to_end(call.id, last=False)
