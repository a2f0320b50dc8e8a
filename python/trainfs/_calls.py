"""Lets a signal end the main thread's wait for the library, whose calls cannot be interrupted.

Python runs signal handlers only on the main thread, so that thread hands its calls to a worker and waits for a lock.
If a handler raises an exception, the call is abandoned. It goes on, exactly once, and owns its arguments until it ends.
So an argument must own the memory that it points to. Other threads call the library directly.
"""

from __future__ import annotations

import _thread
import os
import queue
import signal
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

_WORKERS_MAX = 64  # each abandoned call occupies one; without a free one, the main thread waits
_SIGNAL_CHECK_SECONDS = 0.1  # for a signal that another thread has received
_GRACE_SECONDS = 0.2  # after an interruption, so that a call to a healthy server is not abandoned


class _Call:
    def __init__(self, function: Callable[..., Any], arguments: tuple[Any, ...]) -> None:
        self.function, self.arguments = function, arguments
        self.result: Any = None
        self.error: BaseException | None = None
        self.worker: int | None = None
        self.is_done = self.is_abandoned = False
        self.claim = _thread.allocate_lock()  # taken by the worker to start it, or by the caller to withdraw it
        self.running = _thread.allocate_lock()
        self.running.acquire()

    def run(self) -> None:
        if not self.claim.acquire(blocking=False):
            return
        self.worker = _thread.get_ident()
        try:
            self.result = self.function(*self.arguments)
        except BaseException as error:
            self.error = error
        self.arguments = ()
        self.is_done = True
        self.running.release()

    def abandon(self) -> None:
        self.is_abandoned = True
        if self.claim.acquire(blocking=False):
            self.is_done, self.arguments = True, ()
        elif not self.is_done:
            self.running.acquire(timeout=_GRACE_SECONDS)


class Caller:
    """The workers of a process. Only the main thread changes it, but it may do so from a signal handler.

    An exception can arrive between any two steps, so a worker is never reserved for a call.
    """

    def __init__(self) -> None:
        self._is_finalizing = sys.is_finalizing  # destructors can run after this module's names are gone
        self._reset()
        os.register_at_fork(after_in_child=self._reset)

    def _reset(self) -> None:
        self._queue: queue.SimpleQueue[_Call] = queue.SimpleQueue()
        self._workers = 0
        self._calls: list[_Call] = []  # includes all that are not done
        self._mutation: _Call | None = None

    def is_interruptible(self) -> bool:
        """Whether a call of this thread can be abandoned."""
        return not self._is_finalizing() and _thread.get_ident() == threading.main_thread().ident

    def still_uses(self, argument: object) -> bool:
        """Whether an abandoned call has this argument."""
        return any(each is argument for call in self._calls if call.is_abandoned for each in call.arguments)

    def is_leaving_calls_behind(self) -> bool:
        """Whether the interpreter is exiting while an abandoned call waits. No signal could end a wait then."""
        if self._is_finalizing():
            for call in self._calls:
                if not call.is_done:
                    return True
        return False

    def await_mutation(self) -> None:
        """An abandoned mutation must not take effect after a later one."""
        call = self._mutation
        if call is None or call.is_done or self._is_finalizing():
            return
        if call.worker == _thread.get_ident():  # the garbage collector can close a file on any thread
            return
        while not call.is_done and (call.is_abandoned or self.is_interruptible()):
            time.sleep(0.01)

    def call(self, function: Callable[..., Any], arguments: tuple[Any, ...], mutates: bool = False) -> Any:
        if mutates:
            self.await_mutation()
        if not self.is_interruptible() or not self._provide_worker():
            return function(*arguments)
        call = _Call(function, arguments)
        try:
            self._calls.append(call)
            if mutates:
                self._mutation = call
            self._queue.put(call)
            while not call.running.acquire(timeout=_SIGNAL_CHECK_SECONDS):
                pass
        except BaseException:
            call.abandon()
            raise
        if call.error is not None:
            raise call.error
        return call.result

    def _provide_worker(self) -> bool:
        """False: no thread can start, as in an exit handler."""
        self._calls = [each for each in self._calls if not each.is_done]
        if self._workers <= len(self._calls) and self._workers < _WORKERS_MAX:
            try:
                _thread.start_new_thread(self._work, ())
            except RuntimeError:
                return False
            self._workers += 1
        return True

    def _work(self) -> None:
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals() - {signal.SIGSEGV, signal.SIGBUS})
        while True:
            self._queue.get().run()


CALLER = Caller()


def interruption() -> BaseException | None:
    """Returns the KeyboardInterrupt or SystemExit that this thread is handling, as in the end of a `with` block."""
    handled = sys.exc_info()[1]
    return handled if isinstance(handled, (KeyboardInterrupt, SystemExit)) else None
