"""Runs clang-tidy on several sources at once, because nearly all of its time goes into their common headers."""

import os
import tempfile
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass

import cache
from progress import run_parallel
from tree import ROOT

# Fewer sources than this are checked one by one, which also shows that each includes what it needs.
SOURCES_MIN = 8
BATCH_SOURCES_MAX = 32


@dataclass(frozen=True)
class Unit:
    path: str
    flags: list[str]
    cache_key: str | None
    reads: frozenset[str]  # The files that it includes, and itself.


def make_batches(units: list[Unit]) -> list[list[Unit]]:
    groups: dict[tuple[str, ...], list[Unit]] = defaultdict(list)
    for unit in units:
        groups[tuple(unit.flags)].append(unit)
    batches = []
    for group in groups.values():
        count = -(-len(group) // BATCH_SOURCES_MAX)
        batches += [group[len(group) * i // count : len(group) * (i + 1) // count] for i in range(count)]
    return sorted(batches, key=len, reverse=True)


def check_in_batches(
    units: list[Unit], command: list[str], run: Callable[[list[str]], list[str]], jobs: int
) -> tuple[list[str], list[Unit]]:
    """Returns the findings, and the units that still have to be checked alone."""

    def check(batch: list[Unit]) -> tuple[list[str], list[Unit]]:
        if len(batch) < 2:
            return [], batch
        with tempfile.NamedTemporaryFile("w", suffix=".cc") as source:
            source.writelines(f'#include "{ROOT / unit.path}"\n' for unit in batch)
            source.flush()
            found = run([*command, source.name, "--", *batch[0].flags, "-ferror-limit=0"])
        # Sources can define the same name. A compiler error is therefore no finding yet.
        errors = [text for text in found if ": warning: " not in text.partition("\n")[0]]
        broken = [unit for unit in batch if any(text.startswith(f"{unit.path}:") for text in errors)]
        if errors and (not broken or any(": fatal error: " in text or "file not found" in text for text in errors)):
            return [], batch
        warnings = [text for text in found if text not in errors]
        warnings = [text for text in warnings if not any(text.startswith(f"{unit.path}:") for unit in broken)]
        flawed = {os.path.normpath(text.partition(":")[0]) for text in warnings}
        for unit in batch:
            if unit not in broken and unit.cache_key is not None and not flawed & unit.reads:
                cache.mark_clean(unit.cache_key)
        return warnings, broken

    pending = [unit for unit in units if unit.path.endswith(".cc") and unit.cache_key is not None]
    alone = [unit for unit in units if unit not in pending]
    findings: list[str] = []
    while len(pending) >= SOURCES_MIN:
        results = run_parallel("batches for clang-tidy", check, make_batches(pending), jobs)
        findings += [text for found, _ in results for text in found]
        before, pending = len(pending), [unit for _, rest in results for unit in rest]
        if len(pending) > before // 2:
            break
    return findings, alone + pending
