"""The state machine of a libmesos driver: not started, running, possibly aborted, and stopped."""

# Callbacks run one at a time, on one thread, and only while the driver is running. One that raises
# an exception aborts it.

import atexit
import collections
import os
import sys
import threading
import time

from mesos.interface.mesos_pb2 import (
    DRIVER_ABORTED,
    DRIVER_NOT_STARTED,
    DRIVER_RUNNING,
    DRIVER_STOPPED,
)

from .connection import FLUSH_SECONDS
from .process import join_threads, log, spawn

# The connections that have not been stopped, and the ID of the process that each belongs to.
_open = {}


# Executors often exit right after their last update. Registering this on import makes it run after
# the program's own handlers, which may call `stop`.
@atexit.register
def _flush_all():
    for session, pid in list(_open.items()):
        if pid == os.getpid():
            # The driver's status stays, so that `join` cannot overtake a callback's sys.exit.
            with session.lock:
                session.stop(failover=True)
                session.close()
    join_threads(0.2)


# The methods that both drivers offer to programs. Subclasses set `_driver`.
class PublicDriver(object):
    def start(self):
        return self._driver.start()

    def stop(self, failover=False):
        return self._driver.stop(failover)

    def abort(self):
        return self._driver.abort()

    def join(self):
        return self._driver.join()

    def run(self):
        status = self.start()
        return self.join() if status == DRIVER_RUNNING else status


class Driver(object):
    # `api` is the object that the handler's callbacks get. `connect(driver)` returns a Connection,
    # or raises ValueError for an invalid setting.
    def __init__(self, api, handler, connect):
        self._api, self._handler, self._connect = api, handler, connect
        self.lock = threading.Condition(threading.RLock())
        self._status, self._session = DRIVER_NOT_STARTED, None
        self._callbacks = collections.deque()
        # `join` also waits for these, so that a program cannot exit in the middle of them.
        self._is_reporting = self._is_stopping = False

    def start(self):
        with self.lock:
            if self._status != DRIVER_NOT_STARTED:
                return self._status
            try:
                self._session = self._connect(self)
            except ValueError as invalid:
                self._status, problem = DRIVER_ABORTED, str(invalid)
            else:
                self._status, _open[self._session] = DRIVER_RUNNING, os.getpid()
                spawn(self._run_callbacks)
                spawn(self._session.run)
                return DRIVER_RUNNING
        self._report(problem)
        return DRIVER_ABORTED

    # Unlike in libmesos, this waits for queued calls: a program usually exits next, and an HTTP
    # request takes longer than that.
    def stop(self, failover):
        with self.lock:
            before, session = self._status, self._session
            if before == DRIVER_NOT_STARTED:
                return before
            try:
                self._is_stopping, self._status = True, DRIVER_STOPPED
                if session and before == DRIVER_STOPPED:
                    session.wait(lambda: False, FLUSH_SECONDS)
                elif session:
                    session.stop(failover)
            finally:
                if session:
                    session.close()
                    _open.pop(session, None)
                self._is_stopping = False
        return before if before == DRIVER_ABORTED else DRIVER_STOPPED

    def abort(self):
        with self.lock:
            if self._status == DRIVER_RUNNING:
                self._status = DRIVER_ABORTED
                self._session.abort()
                self.lock.notify_all()
            return self._status

    def join(self):
        # Python 2.7 delivers no signals while it waits for a lock, and their handlers call `stop`.
        while self._status == DRIVER_RUNNING or self._is_reporting or self._is_stopping:
            time.sleep(0.05)
        return self._status

    # Passes the connection to `action` only if the driver is running.
    def while_running(self, action):
        with self.lock:
            if self._status == DRIVER_RUNNING:
                action(self._session)
            return self._status

    # Runs `work` on the thread of the callbacks, after those that are queued. Needs the lock.
    def later(self, work):
        if self._status == DRIVER_RUNNING:
            self._callbacks.append(work)
            self.lock.notify_all()

    def callback(self, name, *arguments):
        self.later(lambda: getattr(self._handler, name)(self._api, *arguments))

    # After the callbacks that are queued, aborts the driver and reports the error.
    def fail(self, message):
        def abort_and_report():
            try:
                self._is_reporting = True
                if self.abort() == DRIVER_ABORTED:
                    self._report(message)
            finally:
                self._is_reporting = False

        self.later(abort_and_report)

    def _report(self, message):
        log("Aborting the driver: " + message)
        self._guard(lambda: self._handler.error(self._api, message))

    def _run_callbacks(self):
        while True:
            with self.lock:
                while self._status == DRIVER_RUNNING and not self._callbacks:
                    self.lock.wait()
                if self._status != DRIVER_RUNNING:
                    return
                work = self._callbacks.popleft()
            self._guard(work)

    def _guard(self, work):
        try:
            work()
        except SystemExit as request:
            _exit_process(request.code)
        except BaseException:
            try:
                sys.excepthook(*sys.exc_info())
            finally:
                self.abort()


# With libmesos, sys.exit in a callback ends the process, and not only the thread.
def _exit_process(code):
    is_status = code is None or isinstance(code, int)
    try:
        if not is_status:
            sys.stderr.write("%s\n" % (code,))
        atexit._run_exitfuncs()
        sys.stdout.flush()
        sys.stderr.flush()
    finally:
        os._exit((code or 0) if is_status else 1)
