"""Replaces the module of libmesos with one that uses the agent's HTTP API."""

from ._rimrock.driver import Driver, PublicDriver
from ._rimrock.executor_session import ExecutorSession
from .interface import ExecutorDriver


class MesosExecutorDriver(PublicDriver, ExecutorDriver):
    """ExecutorDriver documents the methods. Any thread may call them."""

    def __init__(self, executor):
        self._driver = Driver(self, executor, ExecutorSession)

    def sendStatusUpdate(self, status):
        return self._driver.while_running(lambda session: session.send_update(status))

    def sendFrameworkMessage(self, data):
        return self._driver.while_running(lambda session: session.send_message(data))
