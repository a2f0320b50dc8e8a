"""Reads the coming batches of one DataLoader worker in the background."""

from __future__ import annotations

import itertools
import os
import queue
import threading
import weakref
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from typing import Any, NamedTuple, Optional

Fetch = Callable[[Sequence[int]], list[Any]]
_Job = Optional[tuple["Future[list[Any]]", Sequence[int]]]
_Futures = dict[int, list["Future[list[Any]]"]]  # by the number of their batch


class Task(NamedTuple):
    """What the main process sends to a worker."""

    run: int  # differs for each pass over the loader
    number: int  # of the batch that is wanted now
    batches: dict[int, Sequence[int]]  # that one, and those that this worker will be asked for later


def _serve(jobs: queue.SimpleQueue[_Job], fetch: Fetch) -> None:
    while (job := jobs.get()) is not None:
        future, indices = job
        try:
            if future.set_running_or_notify_cancel():
                future.set_result(fetch(indices))
        except Exception as error:
            future.set_exception(error)
        del job, future


def _stop(pid: int, jobs: queue.SimpleQueue[_Job], futures: _Futures, threads: list[threading.Thread]) -> None:
    """It waits for the reads in flight, because the interpreter may be about to free their buffers."""
    if pid != os.getpid():
        return
    for future in itertools.chain(*futures.values()):
        future.cancel()
    for _ in threads:
        jobs.put(None)
    for thread in threads:
        if thread is not threading.current_thread():
            thread.join(timeout=2)


class Prefetcher:
    """Belongs to one process. Its threads are daemons, so that they never keep a worker alive."""

    def __init__(self, fetch: Fetch, streams: int) -> None:
        self.pid = os.getpid()
        self._streams = streams
        self._run = -1
        self._jobs: queue.SimpleQueue[_Job] = queue.SimpleQueue()
        self._futures: _Futures = {}
        threads = [threading.Thread(target=_serve, args=(self._jobs, fetch), daemon=True) for _ in range(streams)]
        for thread in threads:
            thread.start()
        weakref.finalize(self, _stop, self.pid, self._jobs, self._futures, threads)

    def take(self, task: Task) -> list[Any]:
        for number in [each for each in self._futures if each < task.number or task.run != self._run]:
            for future in self._futures.pop(number):
                future.cancel()
        self._run = task.run
        for number, indices in task.batches.items():
            if number not in self._futures:
                self._futures[number] = self._start(indices)
        return [sample for future in self._futures.pop(task.number) for sample in future.result()]

    def _start(self, indices: Sequence[int]) -> list[Future[list[Any]]]:
        """All streams share each batch. With a batch each, the next one would be as late as the fourth."""
        size = -(-len(indices) // self._streams)
        jobs = [(Future[list[Any]](), indices[at : at + size]) for at in range(0, len(indices), size)]
        for job in jobs:
            self._jobs.put(job)
        return [future for future, _ in jobs]
