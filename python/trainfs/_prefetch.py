"""Tells each DataLoader worker its coming batches, and reads them there in the background."""

from __future__ import annotations

import collections
import itertools
import os
import queue
import threading
import time
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from typing import Any, NamedTuple, Optional

Fetch = Callable[[Sequence[int]], list[Any]]
_Timed = tuple[list[Any], float]  # samples, and the seconds that it took to read them
_Job = Optional[tuple["Future[_Timed]", Sequence[int]]]
_Futures = dict[int, list["Future[_Timed]"]]  # by the number of their batch

_QUICK_SECONDS = 20e-6  # for a sample; a request to a server takes longer
_CREDIT_SECONDS_MIN, _CREDIT_SECONDS_MAX = -0.02, 0.05  # the upper limit lets a worker be preempted


class Task(NamedTuple):
    """What the main process sends to a worker."""

    run: int  # differs for each pass over the loader
    number: int  # of the batch that is wanted now
    batches: dict[int, Sequence[int]]  # that one, and those that this worker will be asked for later


def _timed(fetch: Fetch, indices: Sequence[int]) -> _Timed:
    begun = time.monotonic()
    return fetch(indices), time.monotonic() - begun


def _serve(jobs: queue.SimpleQueue[_Job], fetch: Fetch) -> None:
    while (job := jobs.get()) is not None:
        future, indices = job
        try:
            if future.set_running_or_notify_cancel():
                future.set_result(_timed(fetch, indices))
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
    """Belongs to one process. Its threads are daemons, so that they never keep a worker alive.

    Threads help while reads wait. On cached data they only contend for the GIL, around each system call. So a batch
    earns credit if it is read in less than _QUICK_SECONDS a sample, and loses credit if it takes longer. With credit,
    a worker reads each batch itself when it is due. The main process never does, because it has the training to do.
    """

    def __init__(self, fetch: Fetch, streams: int, is_worker: bool) -> None:
        self.pid = os.getpid()
        self._fetch, self._streams, self._is_worker = fetch, streams, is_worker
        self._run = -1
        self._credit = _CREDIT_SECONDS_MIN
        self._unstarted: dict[int, Sequence[int]] = {}  # the announced batches that have no futures
        self._jobs: queue.SimpleQueue[_Job] = queue.SimpleQueue()
        self._futures: _Futures = {}
        threads = [threading.Thread(target=_serve, args=(self._jobs, fetch), daemon=True) for _ in range(streams)]
        for thread in threads:
            thread.start()
        weakref.finalize(self, _stop, self.pid, self._jobs, self._futures, threads)

    def take(self, task: Task) -> list[Any]:
        self._announce(task)
        if self._credit <= 0 or not self._is_worker:
            for number in sorted(self._unstarted):
                self._futures[number] = self._start(self._unstarted.pop(number))
        if task.number in self._unstarted:
            samples, seconds = _timed(self._fetch, self._unstarted.pop(task.number))
        else:
            parts = [future.result() for future in self._futures.pop(task.number)]
            samples = list(itertools.chain.from_iterable(part for part, _ in parts))
            seconds = max((each for _, each in parts), default=0)
        credit = self._credit + _QUICK_SECONDS * len(samples) - seconds
        self._credit = min(max(credit, _CREDIT_SECONDS_MIN), _CREDIT_SECONDS_MAX)
        return samples

    def _announce(self, task: Task) -> None:
        """Drops the batches that will not be wanted any more, and takes note of the new ones."""
        for number in (*self._futures, *self._unstarted):
            if number < task.number or task.run != self._run:
                self._unstarted.pop(number, None)
                for future in self._futures.pop(number, ()):
                    future.cancel()
        self._run = task.run
        self._unstarted.update(each for each in task.batches.items() if each[0] not in self._futures)

    def _start(self, indices: Sequence[int]) -> list[Future[_Timed]]:
        """All streams share each batch. With a batch each, the next one would be as late as the fourth."""
        size = max(-(-len(indices) // self._streams), 1)
        jobs = [(Future[_Timed](), indices[at : at + size]) for at in range(0, len(indices), size)]
        for job in jobs:
            self._jobs.put(job)
        return [future for future, _ in jobs]


class Tasks:
    """Runs in the main process. PyTorch deals the tasks to the workers in turn, so it knows what each will get."""

    def __init__(self) -> None:
        self._run = -1
        self._pass: tuple[Iterable[Any], int, int] = ((), 1, 0)

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_pass": ((), 1, 0)}

    def begin(self, batches: Iterable[Any], workers: int, prefetch: int) -> None:
        self._run += 1
        self._pass = batches, max(workers, 1), prefetch

    def __iter__(self) -> Iterator[Task]:
        return self._tasks(self._run, *self._pass)

    @staticmethod
    def _tasks(run: int, batches: Iterable[Any], workers: int, prefetch: int) -> Iterator[Task]:
        source = map(list, batches)
        coming = collections.deque(itertools.islice(source, workers * prefetch + 1))
        for number in itertools.count():
            if not coming:
                return
            turns = range(prefetch + 1) if number < workers else (0, prefetch)
            wanted = [turn * workers for turn in turns if turn * workers < len(coming)]
            yield Task(run, number, {number + ahead: coming[ahead] for ahead in wanted})
            coming.popleft()
            coming.extend(itertools.islice(source, 1))
