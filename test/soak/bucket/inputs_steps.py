"""What the bucket's owner and a reader do with the dataset of inputs.py."""

import errno

from ..base import Failure
from . import store
from .inputs import LABELS, PROJECT, SHAPES
from .job import PASSING, Job, JobStep


class InputStep(JobStep):
    weight = 1
    changes_objects = False
    uses_inputs = True


class ReshapeObjects(InputStep):
    """An object becomes a folder and an object again, or the reverse."""

    def perform(self, job: Job) -> bool:
        for _ in SHAPES:
            old, new = SHAPES if SHAPES[0][0] in job.inputs.stored else reversed(SHAPES)
            for key in old:
                job.inputs.put(key, None)
            for key in new:
                job.inputs.put(key, job.new_data())
            job.inputs.refresh()
            job.inputs.check()
        return True


class DeleteMostObjects(InputStep):
    """The refresh must change nothing, and not even import a new version, unless it is forced."""

    def perform(self, job: Job) -> bool:
        inputs = job.inputs
        for key in list(inputs.stored):
            inputs.put(key, None if key in LABELS else job.new_data())
        job.tfs("bucket", "refresh", inputs.top(), statuses=(errno.E2BIG,))
        inputs.check()
        inputs.refresh("--force")
        inputs.check()
        for key in LABELS:
            inputs.put(key, job.new_data())
        inputs.refresh()
        return True


class RefreshBeyondQuota(InputStep):
    """A new object exceeds the quota. The other files stay, and a refresh without the quota imports it."""

    def perform(self, job: Job) -> bool:
        inputs, key = job.inputs, "labels/extra"
        job.tfs("setquota", "-p", PROJECT, "-I", 1, inputs.top())
        inputs.put(key, job.new_data())
        job.tfs("bucket", "refresh", inputs.top(), statuses=(0, errno.EDQUOT))  # MDT1 learns of a limit late.
        store.await_agents(store.INPUTS)
        if is_refused := not (inputs.top() / key).exists():
            inputs.check()
        job.tfs("setquota", "-p", PROJECT, "-I", 0, inputs.top())
        job.tfs("bucket", "refresh", inputs.top(), passing="quota")
        if (inputs.top() / key).read_bytes() != inputs.stored[key]:
            raise Failure(f"{key} differs from its object")
        inputs.put(key, None)
        inputs.refresh()
        inputs.check()
        return is_refused


class RepeatObject(InputStep):
    """A new version with the same bytes leaves the file and its data."""

    def perform(self, job: Job) -> bool:
        if job.is_space_short:
            return False
        inputs, key, top = job.inputs, job.random.choice(LABELS), job.inputs.top()
        store.await_agents(store.INPUTS)  # A shortage may just have ended.
        job.tfs("bucket", "load", top / key)
        inode = (top / key).stat().st_ino
        inputs.put(key, inputs.stored[key])
        inputs.refresh()
        if (top / key).stat().st_ino != inode or job.states(top, [key])[key]["released"]:
            raise Failure(f"a refresh has dropped the data of {top / key}, whose object has the same bytes")
        return True


class OpenWithoutWriting(InputStep):
    """The file stays clean, so it can be released, and follows its object."""

    def perform(self, job: Job) -> bool:
        inputs, key = job.inputs, job.random.choice(LABELS)
        path = inputs.top() / key
        job.tfs("bucket", job.random.choice(("load", "release")), path)
        job.note(f"open {path} for writing, and read it")
        with path.open("r+b") as file:
            if file.read() != inputs.shown[key]:
                raise Failure(f"{path} differs from its object")
        store.await_agents(store.INPUTS)
        job.tfs("bucket", "release", inputs.top() / key, passing=f"{PASSING}|export it first")
        inputs.put(key, job.new_data())
        inputs.refresh()
        inputs.check()
        return True
