"""The model of one name in a linked directory, and of its key in the bucket.

Exports and refreshes run beside the workload, so the model has all states that the file can be in. A read selects among
them. A refresh never replaces or removes a file that was changed here, even after its export.
"""

from typing import NamedTuple

from ..base import Failure
from ..trees import difference
from .store import digest


class State(NamedTuple):
    data: bytes | None  # None: there is no file
    base: int  # the index of the put that it comes from
    is_changed: bool = False


class LinkedFile:
    def __init__(self, key, data, bucket):
        self.key, self.bucket = key, bucket
        self.puts = [data]  # what the test itself has stored under the key; None is a deletion
        self.states = {State(data, 0)}
        self.written = set()  # the digest and the base of all that an export may upload

    def put(self, data):
        self.bucket.put(self.key, data)
        self.puts.append(data)

    def possible(self):
        """The known states, and what refreshes can have made of them by now."""
        bases = [state.base for state in self.states if not state.is_changed]
        newer = range(min(bases, default=len(self.puts)) + 1, len(self.puts))
        return self.states | {State(self.puts[index], index) for index in newer}

    def see(self, found, reader, part=slice(None)):
        """`found` is that part of the file, or None if it is missing."""

        def shown(state):
            return None if state.data is None else state.data[part]

        possible = self.possible()
        self.states = {state for state in possible if shown(state) == found}
        if not self.states:
            lines = (
                f"from put {state.base}{', changed' * state.is_changed}: {difference(shown(state), found)}"
                for state in possible
            )
            raise Failure("\n  ".join([f"{reader} has read {self.key} in none of its possible states:", *lines]))

    def change(self, function, creates):
        """A call that leaves the same bytes may or may not count as a change."""
        changed = {state: function(state.data or b"") for state in self.possible() if creates or state.data is not None}
        self.states = {State(data, state.base, is_changed=True) for state, data in changed.items()}
        self.states |= {state for state, data in changed.items() if data == state.data}
        if not self.states:
            raise Failure(f"{self.key} could be opened, but should not exist")

    def allow_export(self):
        self.written |= {(digest(state.data), state.base) for state in self.states if state.is_changed}

    def refreshed(self, puts):
        """A refresh has ended that began after so many puts."""
        if puts == len(self.puts):
            self.states = {state for state in self.possible() if state.is_changed or state.base == puts - 1}

    def may_conflict(self):
        is_outdated = any(state.is_changed and state.base < len(self.puts) - 1 for state in self.states)
        return is_outdated and self.puts[-1] is not None

    def check_history(self):
        """Each put is still there. Any other version is a state of the file, and hides only what that came from."""
        versions, _ = self.bucket.history(self.key)
        waiting = [(index, digest(data)) for index, data in enumerate(self.puts) if data is not None]
        last = 0
        for number, version in enumerate(versions):
            bases = {base for written, base in self.written if written == version}
            if waiting and version == waiting[0][1]:
                last = waiting.pop(0)[0]
            elif not bases:
                raise Failure(f"version {number} of the object {self.key} has data that its file never had")
            elif last not in bases and self.puts[last + 1 : last + 2] != [None]:
                raise Failure(f"version {number} of the object {self.key} is from put {bases}, but hides put {last}")
        if waiting:
            raise Failure(f"the bucket has lost put {waiting[0][0]} of {self.key}")

    def check_equal(self, found):
        """After an export and a refresh, only a conflict lets the file, with this digest, differ from its object."""
        possible = self.possible()
        self.states = {state for state in possible if digest(state.data) == found}
        if not self.states:
            raise Failure(f"{self.key} has the digest {found}, should have {[digest(each.data) for each in possible]}")
        versions, is_current = self.bucket.history(self.key)
        if found != (stored := versions[-1] if is_current else None) and not self.may_conflict():
            raise Failure(f"the file {self.key} has the digest {found}, but its object has {stored}")
