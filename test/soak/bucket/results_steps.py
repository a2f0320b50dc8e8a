"""What a job, its operator and the bucket's owner do with checkpoints. results.py judges the outcomes."""

import errno
from pathlib import Path

from .job import Job, JobStep
from .results import ARCHIVE, BASE, MODEL, RUNS, Results, Source

SNAPSHOTS_KEPT = 3


def _snapshots(results: Results) -> list[str]:
    return [path for path in results.snapshots if not path.startswith(ARCHIVE)]


def _new_snapshot(job: Job, run: str) -> str:
    if len(older := _snapshots(job.results)) >= SNAPSHOTS_KEPT:
        for name in job.results.below(older[0]):
            job.results.read(name)
        job.results.delete_snapshot(older[0])
    return job.results.snapshot(run)


def _is_exported(results: Results, name: str) -> bool:
    file = results.files.get(name)
    return file is not None and file.source is Source.MADE_HERE and results.is_current(file)


def _free_key(results: Results, key: str) -> None:
    """The owner ends a conflict."""
    if results.current().get(key) not in {None, *results.exported}:
        results.put(key, None)


def _exported_run(job: Job) -> str:
    """Returns a run whose checkpoint is the current version of its object."""
    results = job.results
    if runs := [run for run in RUNS if _is_exported(results, f"{run}/{MODEL}")]:
        return job.random.choice(runs)
    run, top = job.random.choice(RUNS), results.top()
    _free_key(results, f"{run}/{MODEL}")
    results.write(top, f"{run}/{MODEL}")
    results.export(run, top)
    return run


def _endanger(job: Job, name: str) -> None:
    """Does all that could destroy a file whose version is no longer current, in any order."""
    for threat in job.random.sample((lambda: job.results.release(name), job.results.refresh, job.results.expire), 3):
        threat()
    job.results.read(name)


class Save(JobStep):
    """One way to save a checkpoint again. It counts if the export has replaced an earlier one."""

    def save(self, results: Results, top: Path, run: str) -> None:
        raise NotImplementedError

    def perform(self, job: Job) -> bool:
        results, top = job.results, job.results.top()
        run = _exported_run(job) if job.chance(0.8) else job.random.choice(RUNS)
        if (name := f"{run}/{MODEL}") not in results.files:
            results.write(top, name)
        elif job.chance(0.4):
            results.release(run)
        replaces = results.current().get(name) in results.exported
        self.save(results, top, run)
        if job.chance(0.25):
            results.refresh()
        results.export(run, top)
        return replaces


class SaveInPlace(Save):
    def save(self, results: Results, top: Path, run: str) -> None:
        results.write(top, f"{run}/{MODEL}")


class SaveAfterRemoval(Save):
    def save(self, results: Results, top: Path, run: str) -> None:
        results.remove(top, f"{run}/{MODEL}")
        results.write(top, f"{run}/{MODEL}")


class SaveByRename(Save):
    def save(self, results: Results, top: Path, run: str) -> None:
        """The new file can be on another MDT, and can have an object of its own."""
        other = results.job.random.choice(RUNS)
        results.write(top, f"{other}/next.pt")
        if results.job.chance(0.4):
            results.export(other, top)
        results.rename(top, f"{other}/next.pt", f"{run}/{MODEL}")
        results.sync(top, other)


class SaveByRotation(Save):
    def save(self, results: Results, top: Path, run: str) -> None:
        results.rename(top, f"{run}/{MODEL}", f"{run}/last/previous.pt")
        results.write(top, f"{run}/{MODEL}")


class SaveBySwap(Save):
    def save(self, results: Results, top: Path, run: str) -> None:
        job = results.job
        job.tfs("mkdir", "-i", job.random.randrange(job.mdts), top / run / "new", statuses=(0, errno.EEXIST))
        results.write(top, f"{run}/new/model.pt")
        results.remove(top, f"{run}/last")
        results.rename(top, f"{run}/new", f"{run}/last")


class RollBackResults(JobStep):
    """A bad checkpoint is exported over a good one, and the user restores a snapshot."""

    def perform(self, job: Job) -> bool:
        results, top, run = job.results, job.results.top(), _exported_run(job)
        if job.chance(0.6):
            results.release(run)
        _new_snapshot(job, run)
        results.write(top, f"{run}/{MODEL}")
        results.export(run, top)
        results.roll_back(job.random.choice([path for path in results.snapshots if path.startswith(run)]), top)
        for each in job.random.sample((lambda: results.export(run, top), results.refresh), 2):
            each()
        for name in results.below(f"{run}/{MODEL}"):
            results.read(name)
        return True


class HideExport(JobStep):
    """The owner takes an exported object away, before or after the release of its file."""

    weight = 3
    overwrites = False

    def perform(self, job: Job) -> bool:
        name = f"{_exported_run(job)}/{MODEL}"
        (job.results.release if job.chance(0.4) else job.results.load)(name)
        job.results.put(name, job.new_data() if self.overwrites else None)
        _endanger(job, name)
        return True


class DeleteExport(HideExport):
    pass


class OverwriteExport(HideExport):
    overwrites = True


class HideLoadedSnapshot(JobStep):
    """The owner deletes or overwrites an object of its own that a snapshot has loaded."""

    def perform(self, job: Job) -> bool:
        results, run = job.results, job.random.choice(RUNS)
        key = f"{run}/{BASE}"
        if key not in results.files or not results.is_current(results.files[key]):
            results.remove(top := results.top(), key)
            results.sync(top, run)
            results.put(key, job.new_data())
            results.refresh()
        results.load(snapshot := _new_snapshot(job, run))
        if job.chance(0.3):
            results.release(snapshot)
        results.put(key, job.new_data() if job.chance(0.7) else None)
        _endanger(job, f"{snapshot}/{BASE}")
        return True


class ExpireVersions(JobStep):
    weight = 1

    def perform(self, job: Job) -> bool:
        return job.results.expire()


class ReleaseResults(JobStep):
    changes_objects = False

    def perform(self, job: Job) -> bool:
        job.results.release(job.random.choice((*RUNS, *_snapshots(job.results))))
        return True


class ReadResults(JobStep):
    changes_objects = False

    def perform(self, job: Job) -> bool:
        for name in job.results.below(job.random.choice((*RUNS, *_snapshots(job.results)))):
            job.results.read(name)
        return True
