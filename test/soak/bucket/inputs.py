"""The model of a linked directory in which no byte is written. After a refresh it shows exactly the objects."""

from __future__ import annotations

import os
from pathlib import Path, PurePath
from typing import TYPE_CHECKING

from ..base import Failure
from ..trees import difference
from . import store

if TYPE_CHECKING:
    from .job import Job

LABELS = tuple(f"labels/{number}" for number in range(3))
PROJECT = 19_000
SHAPES = ("table",), ("table/part0", "table/deep/part1")  # one name as an object, and as a folder


class Inputs:
    def __init__(self, job: Job) -> None:
        self.job, self.objects = job, store.Prefix(store.INPUTS)
        self.stored: dict[str, bytes] = {}
        self.shown: dict[str, bytes] = {}  # at the last refresh

    def top(self) -> Path:
        return self.job.mount() / store.INPUTS

    def link(self) -> None:
        for key in (*LABELS, *self.job.random.choice(SHAPES)):
            self.put(key, self.job.new_data())
        self.job.tfs("mkdir", *self.job.random.choice((("-i", self.job.mdts - 1), ("-c", self.job.mdts))), self.top())
        os.chown(self.top(), PROJECT, PROJECT)  # No quota limits root.
        self.job.tfs("project", "-s", "-p", PROJECT, self.top())
        self.job.tfs("bucket", "link", self.top(), store.INPUTS)
        self.shown = dict(self.stored)

    def put(self, key: str, data: bytes | None) -> None:
        self.job.note(f"the owner {'deletes' if data is None else 'writes'} the input {key}")
        # MinIO lists no keys below one that has a version or a delete marker.
        if data is None and key in SHAPES[0] and os.environ.get("TRAINFS_S3") == "minio":
            for version in self.objects.versions(key):
                self.objects.erase(version)
        else:
            self.objects.put(key, data)
        if data is None:
            del self.stored[key]
        else:
            self.stored[key] = data

    def refresh(self, *options: str) -> None:
        if unlisted := self.stored.keys() - {version.key for version in self.objects.versions()}:
            raise Failure(f"the S3 server does not list {' '.join(unlisted)}")
        self.job.note(f"-- {self.job.tfs('bucket', 'refresh', '--json', *options, self.top()).strip()}")
        store.await_agents(store.INPUTS)
        self.shown = dict(self.stored)

    def check_names(self, top: Path) -> None:
        found = {Path(parent, name) for parent, folders, files in os.walk(top) for name in folders + files}
        wanted = {top / path for key in self.shown for path in (key, *PurePath(key).parents[:-1])}
        if found != wanted:
            raise Failure(f"missing: {[*map(str, wanted - found)]}; unexpected: {[*map(str, found - wanted)]}")

    def check(self) -> None:
        self.check_names(top := self.top())
        for key, data in self.shown.items():
            if (read := (top / key).read_bytes()) != data:
                raise Failure(f"{top / key} has {difference(data, read)}")
