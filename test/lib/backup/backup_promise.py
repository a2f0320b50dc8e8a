"""What a restore must have, given all states of a tree and the runs of its backups. Pure.

A *step* is one atomic change. A run spans the states from before its command starts until after it has ended. A restore
is made of the last run of each class, and its *end* is the end of the newest of them.

A run of a class *saves* a file that has a name of that class in all states of the run. The last run of a class also
saves the file that one of its symlinks leads to in all states. A saved file is *promised* if it has had a name outside
the excluded directory in every state from then until the end, however it or its directories were renamed. Then:

1. A promised file is restored, with the data and the mode that it had at the start of the saving run, or later ones.
   So a file that has stayed in one class is as new as the last run of that class.
2. If a promised file has changed classes, and all of these, including the saving one, have run since some moment, then
   it is as new as that moment.
3. A path that has led to the same entry since the start of the oldest of the last runs leads to it in the restore.
4. Each restored file is whole: it has one version that it had before the end. It may be empty only if it was created
   during a run.
5. Each component of a restored path is a name that the entry has had in that directory. An older entry moves with its
   renamed directory, and has the suffix .older-INODE if a newer one has taken its name. An entry has the suffix
   .newer-INODE if it got its name during a run that had already saved another one under it.
6. A file is restored as one inode, with no more names than it has had at once. Only each link or rename of the file
   itself during a run may add a name or a copy.
7. Nothing is restored in the excluded directory.

Older states may linger, such as a deleted file of a class that has not run since. A file that no run has saved is not
promised: it can be created in one class, and renamed into another between the runs of the two.
"""

import fnmatch
import os
import re
from collections import Counter, defaultdict
from typing import NamedTuple

EXCLUDED = "zz-excluded"  # It sorts last, so that a listing meets the other names of a hard-linked file first.
PATTERNS = {"critical": ["hot", "*.pt"], "important": ["warm", "*.log"]}
CLASSES = (*PATTERNS, "normal")
FILE, DIRECTORY, SYMLINK = "file", "directory", "symlink"
ROOT = 0


class Entry(NamedTuple):
    identity: int
    kind: str
    version: int = 0
    mode: int = 0
    target: str = ""


class Run(NamedTuple):
    of: str  # the class
    start: int  # the first and the last state
    end: int


class Found(NamedTuple):
    """An entry of a restore."""

    kind: str
    inode: int
    mode: int
    data: bytes | str  # or the target


def is_below(path, top):
    return path == top or path.startswith(top + "/")


def class_of(path):
    if is_below(path, EXCLUDED):
        return None
    for name, patterns in PATTERNS.items():
        if any(fnmatch.filter(path.split("/"), pattern) for pattern in patterns):
            return name
    return "normal"


class History:
    def __init__(self):
        self.states, self.steps = [], []  # the entries by path, and what has led to them
        self.classes = []  # for each state, by identity
        self.contents = {}  # the identity and the version of each content
        self.names = defaultdict(dict)  # by directory and name: each entry, and the first state in which it is there
        self.latest = {}  # by identity
        self.names_max = Counter()
        self.created_in_runs, self.renamed_in_runs = set(), Counter()
        self.add({}, "empty")

    @property
    def now(self):
        return len(self.states) - 1

    def add(self, state, step):
        self.states.append(state)
        self.steps.append(step)
        self.classes.append(classes := defaultdict(set))
        for path, entry in state.items():
            directory, name = os.path.split(path)
            self.names[state[directory].identity if directory else ROOT, name].setdefault(entry.identity, self.now)
            self.latest[entry.identity] = entry
            if of := class_of(path):
                classes[entry.identity].add(of)
        self.names_max |= Counter(entry.identity for entry in state.values())

    def entry_at(self, identity, index):
        return next((entry for entry in self.states[index].values() if entry.identity == identity), None)

    def owners_of(self, path, end):
        """The identities that may be restored at the path."""
        owners = {ROOT}
        for name in re.sub(r"\.(?:older|newer)-\d+", "", path).split("/"):
            owners = {each for owner in owners for each, first in self.names[owner, name].items() if first <= end}
        return owners

    def story_of(self, identity, end):
        lines, before = [], None
        for index, state in enumerate(self.states[: end + 1]):
            now = {path: (each.version, oct(each.mode)) for path, each in state.items() if each.identity == identity}
            if now != (before or {}):
                lines.append(f"state {index}, {self.steps[index]}: {now}")
            before = now
        return "".join(f"\n      {line}" for line in lines[-25:])


class Promise:
    """For a restore after `runs`, which are those to one destination in their order."""

    def __init__(self, history, runs):
        self.history, self.runs = history, runs
        self.last = {run.of: run for run in runs}
        self.end = max(run.end for run in runs)
        self.promised = {}  # by identity: the oldest state that may be restored, and why
        for entry in history.states[self.end].values():
            if entry.kind == FILE and (bounds := list(self._bounds(entry.identity))):
                self.promised[entry.identity] = max(bounds)

    def _classes(self, identity, start, end):
        return [each.get(identity, set()) for each in self.history.classes[start : end + 1]]

    def _bounds(self, identity):
        for run in self.runs:
            if not all(self._classes(identity, run.start, self.end)):
                continue
            if all(run.of in each for each in self._classes(identity, run.start, run.end)):
                yield run.start, f"saved by {run}"
                for moment in {each.start for each in self.last.values() if each.start > run.start}:
                    classes = set().union(*self._classes(identity, moment, self.end))
                    if run.of in classes and all(self.last[of].start >= moment for of in classes):
                        yield moment, f"saved by {run}, and {sorted(classes)} have run since state {moment}"
            elif run == self.last[run.of] and (link := self._link_to(identity, run)):
                yield run.start, f"the target of {link} in {run}"

    def _link_to(self, identity, run):
        states = self.history.states[run.start : run.end + 1]
        for path, link in states[0].items():
            if link.kind == SYMLINK and class_of(path) == run.of:
                target = os.path.normpath(os.path.join(os.path.dirname(path), link.target))
                if class_of(target) and all(
                    state.get(path) == link and target in state and state[target].identity == identity
                    for state in states
                ):
                    return path
        return None

    def problems(self, restored):
        """`restored` has a Found for each path."""
        copies = defaultdict(dict)
        for path, found in restored.items():
            if problem := self._problem_with_name(path, found):
                yield f"{path}: {problem}"
            if found.kind == FILE and found.data in self.history.contents:
                copies[self.history.contents[found.data][0]][path] = found
        for identity in sorted(copies.keys() | self.promised.keys()):
            if problem := self._problem_with_file(identity, copies[identity]):
                yield f"file {identity} {problem}{self.history.story_of(identity, self.end)}"
        states = self.history.states[min(run.start for run in self.last.values()) : self.end + 1]
        for path, entry in states[0].items():
            is_stable = all(path in state and state[path].identity == entry.identity for state in states)
            if is_stable and class_of(path) and not self._is_restored(entry, path, restored, copies):
                yield f"{path} has been {entry} during all runs, but the restore has {restored.get(path)}"

    def _is_restored(self, entry, path, restored, copies):
        if entry.kind == FILE:
            return path in copies[entry.identity]
        return path in restored and (restored[path].kind, restored[path].data) == (entry.kind, entry.target)

    def _problem_with_name(self, path, found):
        history = self.history
        if not class_of(path):
            return "it is excluded"
        owners = {each for each in history.owners_of(path, self.end) if history.latest[each].kind == found.kind}
        if found.kind != FILE:
            is_known = any(history.latest[each].target == found.data for each in owners)
            return not is_known and f"no such {found.kind} has had this name: {found}"
        if not found.data:
            return not owners & history.created_in_runs and "it is empty"
        if found.data not in history.contents:
            return f"it is not whole: {found.data}"
        identity = history.contents[found.data][0]
        return identity not in owners and f"file {identity} never had this name{history.story_of(identity, self.end)}"

    def _problem_with_file(self, identity, copies):
        history, races = self.history, self.history.renamed_in_runs[identity]
        oldest, reason = self.promised.get(identity, (0, "not promised"))
        if not copies:
            return f"is missing ({reason})"
        if len(copies) > history.names_max[identity] + races:
            return f"has too many names: {list(copies)}"
        if len({found.inode for found in copies.values()}) > 1 + races:
            return f"is restored as separate files: {list(copies)}"
        entries = list(filter(None, (history.entry_at(identity, index) for index in range(oldest, self.end + 1))))
        versions, modes = {entry.version for entry in entries}, {entry.mode for entry in entries}
        for path, found in copies.items():
            if (version := history.contents[found.data][1]) not in versions:
                return f"has version {version} at {path}, not one of {sorted(versions)} ({reason})"
            if found.mode not in modes:
                return f"has mode {found.mode:o} at {path}, not one of {sorted(map(oct, modes))} ({reason})"
        return None
