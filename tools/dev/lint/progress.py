"""Runs jobs in parallel, and reports on standard error how many are done."""

import sys
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from typing import TypeVar

Item = TypeVar("Item")
Outcome = TypeVar("Outcome")
REPORT_SECONDS = 20


def run_parallel(title: str, work: Callable[[Item], Outcome], items: Sequence[Item], jobs: int) -> list[Outcome]:
    started = time.monotonic()
    with ThreadPoolExecutor(jobs) as pool:
        futures = [pool.submit(work, item) for item in items]
        try:
            while pending := wait(futures, REPORT_SECONDS).not_done:
                seconds = time.monotonic() - started
                print(f"[{len(items) - len(pending)}/{len(items)}] {title}, {seconds:.0f} s", file=sys.stderr)
        finally:
            pool.shutdown(cancel_futures=True)
    return [future.result() for future in futures]
