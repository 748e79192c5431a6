"""A plugin that makes this a bad machine, on which tests that fail once in fifty fail often: `make shaken`.

Threads of the product pause after calls into the kernel, so that others overtake them; and each process
that runs tests stands still now and then, as on a host with busy neighbours.
"""

import os
import random
import subprocess
import sys
import threading
import time

KERNEL = {"posix", "fcntl", "select", "sqlite3", "_io", "_queue", "_socket", "_thread"}
STALLS = """\
import os, random, select, signal, sys, time
tests = os.getppid()
while not select.select([sys.stdin], [], [], random.uniform(2, 8))[0]:
    os.kill(tests, signal.SIGSTOP)
    time.sleep(random.uniform(0.1, 0.8))
    os.kill(tests, signal.SIGCONT)
"""

_random, _sleep = random.SystemRandom(), time.sleep


def _pause(frame, event, function):
    if event in ("c_return", "c_exception") and "/reconciler/" in frame.f_code.co_filename:
        module = function.__module__ or type(function.__self__).__module__
        if module in KERNEL and _random.random() < 0.03:
            _sleep(_random.uniform(0.0, 0.01))


def pytest_configure(config):
    threading.setprofile(_pause)
    if "PYTEST_XDIST_WORKER" in os.environ:  # not the first process: a shell would take it for Ctrl-Z
        stalls = subprocess.Popen([sys.executable, "-c", STALLS], stdin=subprocess.PIPE)
        config.add_cleanup(stalls.communicate)
