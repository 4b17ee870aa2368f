"""Keeps one subscription open, and sends calls on it."""

# 1. Calls leave in the order of the queue, one request at a time. Adding one never waits.
# 2. The driver's lock guards all state, also that of subclasses. It is held while their methods
#    are called, and never during network I/O or a framework's callback.
# 3. Subclasses define:
#    subscribe_call() and encode(call), which return bytes;
#    received(event), which may raise a Failure to end the stream;
#    rejected(call, why), for a call that has left the queue;
#    lost(stream, why), after each stream or attempt to subscribe. Another follows unless it closes;
#    stop(failover), which sends the queued calls for a limited time.

import collections
import itertools
import traceback

from .channel import Channel
from .failure import REJECTED, TEMPORARY, Failure
from .process import back_off, log, now, spawn
from .wire import Fields

FLUSH_SECONDS = 10
HEARTBEATS_MISSED_MAX = 5
# A stream that lasted this long resets the back-off.
STABLE_SECONDS = 5
# How long the end of a stream waits for a response, and a failed call for the last events.
LINGER_SECONDS = 2
# The response to this many fits into the text that a Channel reads.
BATCH_CALLS_MAX = 250


class Stream(object):
    def __init__(self, endpoint):
        self.events, self.calls = Channel(endpoint), Channel(endpoint)
        self.is_subscribed = self.is_awaiting_response = False
        # Whether the server may have processed the first call in the queue.
        self.is_in_flight = False
        # Once this is a Failure, no more calls are sent.
        self.ending = None


class Connection(object):
    def __init__(self, driver, endpoint, back_off_max):
        self.driver, self.lock = driver, driver.lock
        self._endpoint, self.back_off_max = endpoint, back_off_max
        # The calls that have no response yet.
        self.queue = collections.deque()
        self.stream = Stream(endpoint)
        self.subscriptions = 0
        self.is_closed = False

    # The server accepted the call, which has left the queue.
    def delivered(self, call):
        pass

    # The first call in the queue may or may not have been processed. The master rejects the calls
    # of an earlier stream, so after this one ends, the call cannot take effect behind a later one.
    def unanswered(self, call, why):
        stream = self.stream
        stream.ending = Failure(TEMPORARY, str(why))
        # The stream may still hold "Framework failed over": subscribing would displace the
        # successor. If the credentials are invalid, the next SUBSCRIBE fails too, which is final.
        self.wait(lambda: self.stream is not stream, LINGER_SECONDS)
        stream.events.interrupt()

    # Whether the call may share a request with others. It must be harmless to repeat.
    def is_batchable(self, call):
        return False

    def abort(self):
        pass

    def close(self):
        self.is_closed = True
        self.stream.events.interrupt()
        self.lock.notify_all()

    def enqueue(self, call):
        if not self.is_closed:
            self.queue.append(call)
            self.lock.notify_all()

    # Starts sending. Without a heartbeat interval (0), the stream may be silent forever.
    def subscribed(self, heartbeat_seconds):
        self.subscriptions += 1
        self.stream.events.allow_silence(HEARTBEATS_MISSED_MAX * heartbeat_seconds or None)
        if not self.stream.is_subscribed:
            self.stream.is_subscribed = True
            spawn(self._send_all, self.stream)

    # Waits until the condition holds or the connection is closed. False if the time ran out.
    def wait(self, condition, seconds):
        until = now() + seconds
        while not (self.is_closed or condition()) and now() < until:
            self.lock.wait(until - now())
        return self.is_closed or condition()

    def run(self):
        attempt = 0
        while not self.is_closed:
            since, stream = now(), self.stream
            why = self._read(stream)
            with self.lock:
                self._end(stream, why)
                if stream.is_subscribed and now() - since >= STABLE_SECONDS:
                    attempt = 0
                self.wait(lambda: False, back_off(attempt, self.back_off_max))
            attempt += 1

    # Runs one stream, and returns why it ended.
    def _read(self, stream):
        try:
            with self.lock:
                call = self.subscribe_call()
            self._endpoint.subscribe(stream.events, call)
            while True:
                event = Fields(stream.events.next_record())
                with self.lock:
                    if self.is_closed:
                        raise Failure(TEMPORARY, "the driver has stopped")
                    self.received(event)
                    self.lock.notify_all()
        except Failure as failure:
            return stream.ending if stream.ending and failure.kind == TEMPORARY else failure
        except Exception as error:
            return _defect(error)

    def _end(self, stream, why):
        stream.ending = why
        # A response may arrive after the stream has ended, as that to TEARDOWN usually does.
        self.wait(lambda: not stream.is_awaiting_response, LINGER_SECONDS)
        stream.events.close()
        stream.calls.interrupt()
        self.stream = Stream(self._endpoint)
        if not self.is_closed:
            self.lost(stream, why)
        if not self.is_closed:
            log("Reconnecting: %s" % why)
        self.lock.notify_all()

    def _send_all(self, stream):
        # A Rimrock master announces that it takes batches. Mesos and agents do not.
        announced = stream.events.header("Rimrock-Batch-Calls")
        batch_max = min(int(announced), BATCH_CALLS_MAX) if announced.isdigit() else 1
        alone = 0
        try:
            while True:
                calls = self._take(stream, 1 if alone else batch_max)
                if calls is None:
                    return
                if len(calls) > 1:
                    # Sent alone, each call gets its own error handling.
                    is_accepted = self._endpoint.batch(stream.calls, stream.events, calls)
                    alone = 0 if is_accepted else len(calls)
                    self._settle(stream, len(calls) - alone, None)
                    continue
                alone = max(0, alone - 1)
                try:
                    self._endpoint.call(stream.calls, stream.events, calls[0])
                except Failure as failure:
                    self._settle(stream, 1, failure)
                else:
                    self._settle(stream, 1, None)
        except Exception as error:
            stream.ending = _defect(error)
            stream.events.interrupt()
        finally:
            stream.calls.close()

    # Waits for the next calls, and leaves them in the queue. Returns None if the stream is ending.
    def _take(self, stream, count_max):
        with self.lock:
            while not (self.queue or stream.ending):
                self.lock.wait()
            if stream.ending or self.is_closed:
                return None
            batch = itertools.takewhile(self.is_batchable, itertools.islice(self.queue, count_max))
            stream.is_in_flight = stream.is_awaiting_response = True
            return [self.encode(call) for call in list(batch) or [self.queue[0]]]

    # Records the outcome of the first calls. The failure is None if they were accepted.
    def _settle(self, stream, count, failure):
        with self.lock:
            if self.stream is not stream:
                return
            stream.is_awaiting_response = False
            self.lock.notify_all()
            if failure and failure.kind != REJECTED:
                self.unanswered(self.queue[0], failure)
                return
            stream.is_in_flight = False
            for call in [self.queue.popleft() for _ in range(count)]:
                if failure:
                    self.rejected(call, failure)
                else:
                    self.delivered(call)


# If the thread just ended, the framework would wait forever.
def _defect(error):
    traceback.print_exc()
    return Failure(REJECTED, "the driver failed: %r" % error)
