"""Gives a script the CPUs before other processes, so that the load of the machine does not change its result.

A nice value would not do: with autogroups it counts only within a session, and each daemon has a session of its own.
"""

from contextlib import AbstractContextManager

from .cgroups import temporary_group

# A hundred times the default, in cgroup v1 and v2.
WEIGHTS = {"cpu.shares": 102400, "cpu.weight": 10000}


def cpu_priority(name: str) -> AbstractContextManager[list[str]]:
    """Yields the prefix of a command. It is empty if the machine offers no CPU controller."""
    return temporary_group("cpu", name, WEIGHTS)
