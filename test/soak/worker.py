"""Runs each workload in a process of its own.

The main process opens no file on a mount while faults occur: each command that it starts would close that file, and
wait for the failed server.
"""

import contextlib
import multiprocessing
import signal
import threading
import time
import traceback
from collections import Counter, deque

from . import machine
from .base import TIME_FACTOR, TIMEOUT_SECONDS, Failure, timestamp

STEPS_SHOWN = 25


class Workload:
    """Makes calls and checks their results. Apart from the constructor, all methods run in the worker's process."""

    rest_seconds = 0.01  # between steps, which leaves CPU time for the servers

    def __init__(self, name, run):
        self.name, self.random = name, run.plan.random(name)
        self.trace_path = run.cluster.logs / f"{name}.steps"
        self.counts, self.pauses = Counter(), 1  # until the load begins
        self.allowed_errors = {}  # by the name of a client
        self.absent = None  # the name of a mount that is being killed

    def begin(self):
        self.trace = self.trace_path.open("w", buffering=1)

    def note(self, text):
        self.trace.write(f"{timestamp()} {text}\n")

    def step(self):
        raise NotImplementedError

    def sync(self):
        """Makes all completed calls durable."""
        raise NotImplementedError

    def allow_errors(self, errors):
        """While a client may fail with an error, each of its changes is synced, so that no loss shows up later."""
        if errors:
            self.sync()
        self.allowed_errors = errors

    def leave(self, name):
        """Stops using a mount, but keeps its files open."""
        self.absent = name

    def rejoin(self):
        self.absent = None

    def pause(self, change):
        self.pauses += change

    def completed(self):
        return self.counts

    def finish(self):
        """Checks all data once more, and closes the files."""
        self.pause(1)


class Worker:
    """The main process's end. Thread-safe."""

    def __init__(self, workload):
        self.workload, self.name, self.lock = workload, workload.name, threading.Lock()
        self.report = workload.trace_path.with_suffix(".failure")
        context = multiprocessing.get_context("fork")
        self.busy_since = context.RawValue("d", time.monotonic())
        self.pipe, self.other_end = context.Pipe()
        self.process = context.Process(target=self._serve)
        self.process.start()

    def _serve(self):
        machine.end_with_parent()
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        try:
            self.workload.begin()
            while True:
                self.busy_since.value = time.monotonic()
                if self.other_end.poll(1 if self.workload.pauses else self.workload.rest_seconds * TIME_FACTOR):
                    method, arguments = self.other_end.recv()
                    self.workload.note(f"-- {method}{arguments}"[:200])
                    self.other_end.send(getattr(self.workload, method)(*arguments))
                elif not self.workload.pauses:
                    self.workload.step()
        except Exception as error:
            draft = self.report.with_suffix(".new")
            draft.write_text(str(error) if isinstance(error, Failure) else traceback.format_exc())
            draft.rename(self.report)
            signal.pause()  # The files stay open for --hold.

    def call(self, method, *arguments):
        """Runs a method of the workload between two of its steps."""
        with self.lock:
            self.pipe.send((method, arguments))
            return self.pipe.recv()

    @contextlib.contextmanager
    def paused(self):
        self.call("pause", 1)
        try:
            yield
        finally:
            self.call("pause", -1)

    def check(self):
        if self.report.exists():
            problem = self.report.read_text()
        elif not self.process.is_alive():
            problem = f"its process has ended with status {self.process.exitcode}"
        elif time.monotonic() - self.busy_since.value > TIMEOUT_SECONDS:
            problem = f"a call has not returned for {TIMEOUT_SECONDS} s"
        else:
            return
        raise Failure(f"{self.name}: {problem}\n{self._last_steps()}")

    def _last_steps(self):
        """A line of the trace can end with the file that it is about, as in "[file 7]"."""
        lines = self.workload.trace_path.read_text().splitlines() or [""]
        _, found, file = lines[-1].rpartition(" [file ")
        last = deque((line for line in lines if not found or line.endswith(found + file)), STEPS_SHOWN)
        return "\n  ".join([f"the last steps{' on that file' if found else ''}:", *last])
