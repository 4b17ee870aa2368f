"""An executor in the style of Mesos 0.15. Its tasks run until they are killed."""

import os
import sys

import mesos
import mesos_pb2


class Worker(mesos.Executor):
    def launchTask(self, driver, task):
        self.task_id = task.task_id
        self.report(driver, mesos_pb2.TASK_RUNNING)
        driver.sendFrameworkMessage("pid %d" % os.getpid())

    def reregistered(self, driver, agent):
        driver.sendFrameworkMessage("reregistered")

    def killTask(self, driver, task_id):
        # Exits without stop(), right after the update.
        self.report(driver, mesos_pb2.TASK_KILLED)
        sys.exit(0)

    def frameworkMessage(self, driver, data):
        if data == b"raise":
            raise KeyError("from the callback")
        driver.sendFrameworkMessage(b"echo " + data)

    def report(self, driver, state):
        driver.sendStatusUpdate(mesos_pb2.TaskStatus(task_id=self.task_id, state=state))


status = mesos.MesosExecutorDriver(Worker()).run()
sys.exit(0 if status == mesos_pb2.DRIVER_STOPPED else 3)
