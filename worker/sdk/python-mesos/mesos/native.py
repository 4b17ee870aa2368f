"""Both drivers, under their names from before Mesos 0.28."""

from .executor import MesosExecutorDriver
from .scheduler import MesosSchedulerDriver

__all__ = ["MesosExecutorDriver", "MesosSchedulerDriver"]
