"""The layout before Mesos 0.20: this module, and all classes directly in `mesos`."""

import sys

from mesos.interface import mesos_pb2

import mesos
from mesos import interface, native

# mesos/__init__.py cannot define these, and explains why. Such programs import both modules.
for name in ("Scheduler", "SchedulerDriver", "Executor", "ExecutorDriver"):
    setattr(mesos, name, getattr(interface, name))
mesos.MesosSchedulerDriver = native.MesosSchedulerDriver
mesos.MesosExecutorDriver = native.MesosExecutorDriver
sys.modules[__name__] = mesos_pb2
