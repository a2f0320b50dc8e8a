"""Changes a tree at random, one atomic step at a time, and records each state in a History."""

import ctypes
import itertools
import os
import subprocess

from backup_promise import DIRECTORY, EXCLUDED, FILE, SYMLINK, Entry, History, is_below

LIBC = ctypes.CDLL(None, use_errno=True)
AT_FDCWD, RENAME_EXCHANGE = -100, 2
FILE_NAMES = [stem + suffix for stem in "abcde" for suffix in ("", ".pt", ".log")]
DIRECTORY_NAMES = ["a", "b", "c", "p", "q", "hot", "warm", "a.pt"]
# With the options of `tfs mkdir`.
FIRST_DIRECTORIES = {"hot": "-i 1", "warm": "-i 0", "p": "-i 1", "q": "-c 2", "p/hot": "-c 2", EXCLUDED: "-i 0"}
MODES = (0o600, 0o640, 0o644, 0o755, 0o444)
FILE_BYTES_MAX = 4096  # The kernel may split a write that crosses a page.
ENTRIES, WRITERS_MAX, DEPTH_MAX = 70, 3, 3
BUSY_SHARE = 0.3
WEIGHTS = {
    "create": 6,
    "make_directory": 1,
    "overwrite": 3,
    "append": 2,
    "disguise": 2,
    "chmod": 1,
    "rename_file": 4,
    "rename_directory": 2,
    "exchange": 1,
    "link": 1,
    "symlink": 1.5,
    "change_type": 1,
    "remove": 3,
    "open_writer": 1,
    "write_open_file": 3,
    "close_writer": 0.2,
}


class Impossible(Exception):
    """The tree has no entry for this step."""


class ChangingTree:
    def __init__(self, top, random, log):
        self.top, self.random, self.log = top, random, log
        self.history, self.numbers = History(), itertools.count(1)
        self.data = {}  # by identity
        self.writers = {}  # descriptors, by identity
        self.resting = set()  # No step chooses these identities, so that many files outlast a round.
        self.is_in_run = False

    @property
    def state(self):
        return self.history.states[-1]

    def populate(self, tfs):
        for path, options in FIRST_DIRECTORIES.items():
            subprocess.run([tfs, "mkdir", *options.split(), self.top / path], check=True)
            self._commit(f"mkdir {options} {path}", self.state | {path: Entry(next(self.numbers), DIRECTORY)})
        while len(self.state) < ENTRIES * 2 // 3:
            self.step({"create": 10, "make_directory": 1, "link": 1, "symlink": 2, "open_writer": 0.5})

    def choose_busy_entries(self):
        self.resting = {entry.identity for entry in self.state.values() if self.random.random() > BUSY_SHARE}

    def step(self, weights=WEIGHTS):
        while True:
            (name,) = self.random.choices(list(weights), list(weights.values()))
            try:
                return getattr(self, name)()
            except Impossible:
                continue

    def close_writers(self):
        while self.writers:
            self.close_writer()

    def _commit(self, step, state):
        self.history.add(state, step)
        print(f"state {self.history.now}: {step}", file=self.log)

    def _choose(self, items):
        if not items:
            raise Impossible
        return self.random.choice(items)

    def _busy(self, *kinds):
        busy = (
            path for path, entry in self.state.items() if entry.kind in kinds and entry.identity not in self.resting
        )
        return self._choose([path for path in busy if path != EXCLUDED])

    def _place(self, names, may_replace=False):
        directories = [
            path for path, each in self.state.items() if each.kind == DIRECTORY and path.count("/") < DEPTH_MAX
        ]
        path = os.path.join(self.random.choice(["", *directories]), self.random.choice(names))
        entry = self.state.get(path)
        if entry and (not may_replace or entry.kind == DIRECTORY or entry.identity in self.resting):
            raise Impossible
        return path

    def _new_place(self, names):
        if len(self.state) >= ENTRIES:
            raise Impossible
        return self._place(names)

    def _records(self, identity, version, count):
        return b"%06d %06d\n" % (identity, version) * count

    def _note_data(self, entry, data):
        self.data[entry.identity] = data
        self.history.contents[data] = entry.identity, entry.version

    def _update(self, step, entry):
        self._commit(step, {path: entry if old.identity == entry.identity else old for path, old in self.state.items()})

    def create(self, path=None):
        path, entry = path or self._new_place(FILE_NAMES), Entry(next(self.numbers), FILE, 1, 0o644)
        self._note_data(entry, self._records(entry.identity, 1, self.random.randint(1, 40)))
        (self.top / path).write_bytes(self.data[entry.identity])
        if self.is_in_run:
            self.history.created_in_runs.add(entry.identity)
        self._commit(f"create {path} as file {entry.identity}", self.state | {path: entry})

    def make_directory(self, path=None):
        path = path or self._new_place(DIRECTORY_NAMES)
        (self.top / path).mkdir()
        self._commit(f"mkdir {path}", self.state | {path: Entry(next(self.numbers), DIRECTORY)})

    def symlink(self, path=None):
        path = path or self._new_place(FILE_NAMES)
        file = self.random.choice([other for other, entry in self.state.items() if entry.kind == FILE] or ["nothing"])
        target = os.path.relpath(self.top / file, (self.top / path).parent)
        (self.top / path).symlink_to(target)
        self._commit(
            f"symlink {path} to {target}", self.state | {path: Entry(next(self.numbers), SYMLINK, target=target)}
        )

    def _write(self, step, entry, descriptor, appends):
        """With one call, and without a smaller size."""
        entry, old = entry._replace(version=entry.version + 1), self.data[entry.identity]
        data = self._records(entry.identity, entry.version, 1)
        offset = len(old) if appends and len(old) + len(data) < FILE_BYTES_MAX else 0
        data *= 1 if offset else len(old) // len(data)
        assert os.pwrite(descriptor, data, offset) == len(data)
        self._note_data(entry, old[:offset] + data)
        self._update(step, entry)

    def _open_and_write(self, verb, path, appends=False, flags=0):
        descriptor = os.open(self.top / path, os.O_WRONLY | flags)
        self._write(f"{verb} {path}", self.state[path], descriptor, appends)
        os.close(descriptor)

    def overwrite(self):
        truncates = not self.is_in_run and self.random.random() < 0.5
        self._open_and_write("overwrite", self._busy(FILE), flags=os.O_TRUNC if truncates else 0)

    def append(self):
        self._open_and_write("append to", self._busy(FILE), appends=True)

    def disguise(self):
        status = (self.top / (path := self._busy(FILE))).stat()
        self._open_and_write("keep the size and mtime, and overwrite", path)
        os.utime(self.top / path, ns=(status.st_atime_ns, status.st_mtime_ns))

    def chmod(self):
        path, mode = self._busy(FILE), self.random.choice(MODES)
        (self.top / path).chmod(mode)
        self._update(f"chmod {mode:o} {path}", self.state[path]._replace(mode=mode))

    def open_writer(self):
        path = self._busy(FILE)
        if len(self.writers) >= WRITERS_MAX or self.state[path].identity in self.writers:
            raise Impossible
        self.writers[self.state[path].identity] = os.open(self.top / path, os.O_WRONLY)
        self._commit(f"open {path}", self.state)

    def write_open_file(self):
        entry = self._choose([entry for entry in self.state.values() if entry.identity in self.writers])
        appends = self.random.random() < 0.5
        self._write(f"write to the open file {entry.identity}", entry, self.writers[entry.identity], appends)

    def close_writer(self):
        identity = self._choose(list(self.writers))
        os.close(self.writers.pop(identity))
        self._commit(f"close file {identity}", self.state)

    def _note_new_name(self, *paths):
        if self.is_in_run:
            self.history.renamed_in_runs.update(self.state[path].identity for path in paths)

    def _move(self, old, new, exchanges=False):
        if is_below(new, old) or is_below(old, new) or self.state[old] == self.state.get(new):
            raise Impossible
        paths = (os.fsencode(self.top / path) for path in (old, new))
        if LIBC.renameat2(AT_FDCWD, next(paths), AT_FDCWD, next(paths), RENAME_EXCHANGE if exchanges else 0) != 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), old, None, new)
        self._note_new_name(old, *([new] if exchanges else []))
        state = {}
        for path, entry in self.state.items():
            if is_below(path, old):
                state[new + path.removeprefix(old)] = entry
            elif not is_below(path, new):
                state[path] = entry
            elif exchanges:
                state[old + path.removeprefix(new)] = entry
        self._commit(f"{'exchange' if exchanges else 'rename'} {old} {new}", state)

    def rename_file(self):
        self._move(self._busy(FILE, SYMLINK), self._place(FILE_NAMES, may_replace=True))

    def rename_directory(self):
        self._move(self._busy(DIRECTORY), self._place(DIRECTORY_NAMES))

    def exchange(self):
        self._move(self._busy(FILE, DIRECTORY, SYMLINK), self._busy(FILE, DIRECTORY, SYMLINK), exchanges=True)

    def link(self):
        old, new = self._busy(FILE), self._new_place(FILE_NAMES)
        os.link(self.top / old, self.top / new)
        self._note_new_name(old)
        self._commit(f"link {old} {new}", self.state | {new: self.state[old]})

    def remove(self):
        """Returns the path. A directory goes with its few entries."""
        top = self._busy(FILE, DIRECTORY, SYMLINK)
        paths = sorted((path for path in self.state if is_below(path, top)), reverse=True)
        if len(paths) > 4:
            raise Impossible
        for path in paths:
            (os.rmdir if self.state[path].kind == DIRECTORY else os.unlink)(self.top / path)
            self._commit(f"remove {path}", {other: entry for other, entry in self.state.items() if other != path})
        return top

    def change_type(self):
        before, path = self.state, self.remove()
        makers = {FILE: self.create, DIRECTORY: self.make_directory, SYMLINK: self.symlink}
        del makers[before[path].kind]
        self.random.choice(list(makers.values()))(path)
