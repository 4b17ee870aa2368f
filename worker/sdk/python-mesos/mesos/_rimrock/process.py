"""Threads, time and the log."""

import os
import random
import sys
import threading
import time

THREAD_NAME = "mesos-driver"
# Python 2.7 has no time.monotonic, but the elapsed time of os.times is monotonic too.
now = getattr(time, "monotonic", lambda: os.times()[4])


# To standard error, like libmesos: programs for it do not expect to configure `logging`.
def log(message):
    sys.stderr.write("rimrock.mesos: %s\n" % message)


def spawn(work, *arguments):
    thread = threading.Thread(target=work, args=arguments, name=THREAD_NAME)
    thread.daemon = True
    thread.start()


# Python 2.7 prints confusing errors for threads that wake up while it shuts down.
def join_threads(seconds):
    until = now() + seconds
    for thread in threading.enumerate():
        if thread.name == THREAD_NAME and thread is not threading.current_thread():
            thread.join(max(0, until - now()))


def back_off(attempt, seconds_max):
    return min(0.2 * 2 ** min(attempt, 20), seconds_max) * random.SystemRandom().uniform(0.5, 1)
