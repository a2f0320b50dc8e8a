"""The list of files that predate the linters (exempt.txt), and the check that it only shrinks.

baseline.txt is the list as it was created: the files of commit 896d7b4, after their move into layered folders. Its
digest is fixed below, so the check needs no git history. An entry of exempt.txt is either in the baseline, or replaces
one baseline entry of the same file name whose file is no longer there.
"""

from collections import Counter
from pathlib import Path

from tree import HERE, ROOT, digest

EXEMPT = HERE / "exempt.txt"
BASELINE = HERE / "baseline.txt"
BASELINE_SHA256 = "d573f36dc0504e41db8acf270022fa4dd137501a87f6cab99a606f1af1dd6fbd"


def read(path: Path) -> list[str]:
    return [line for line in path.read_text().splitlines() if line and not line.startswith("#")]


def check(files: set[str]) -> list[str]:
    """Returns a finding for each entry that must not be in the list."""
    if digest(BASELINE) != BASELINE_SHA256:
        return [f"{BASELINE.relative_to(ROOT)}: this file must never change; restore it"]
    baseline = set(read(BASELINE))
    moved_away = Counter(Path(path).name for path in baseline - files)
    problems = []
    for entry in dict.fromkeys(read(EXEMPT)):
        if entry not in files:
            problems.append(f"{entry} does not exist; remove the entry, or correct it if the file has moved")
        elif entry not in baseline:
            moved_away[Path(entry).name] -= 1
            if moved_away[Path(entry).name] < 0:
                problems.append(f"{entry} is a new file and cannot be exempt; the list can only shrink")
    return [f"{EXEMPT.relative_to(ROOT)}: {problem}" for problem in problems]
