import os
import pickle
import uuid
from pathlib import Path

import fsspec
import pytest
from fsspec.tests import abstract

from trainfs.fsspec import TrainfsFileSystem

MDS, MNT = os.environ["MDS"], Path(os.environ["MNT"])
URL = f"trainfs://{MDS}/trainfs"
# The package is not installed here. without_a_mount.py checks that an installed one registers itself.
fsspec.register_implementation("trainfs", TrainfsFileSystem)


@pytest.fixture
def name():
    return uuid.uuid4().hex


class WithServerInPath(abstract.AbstractFixtures):
    @pytest.fixture
    def fs(self):
        return fsspec.filesystem("trainfs")

    @pytest.fixture
    def fs_path(self, name):
        (MNT / name).mkdir()
        return f"{MDS}/trainfs/{name}"


class WithServerInOptions(abstract.AbstractFixtures):
    @pytest.fixture
    def fs(self):
        return fsspec.filesystem("trainfs", host=MDS, fsname="trainfs")

    @pytest.fixture
    def fs_path(self, name):
        (MNT / name).mkdir()
        return f"/{name}"


class Suite(
    abstract.AbstractCopyTests,
    abstract.AbstractGetTests,
    abstract.AbstractPutTests,
    abstract.AbstractOpenTests,
    abstract.AbstractPipeTests,
):
    pass


class TestServerInPath(Suite, WithServerInPath):
    pass


class TestServerInOptions(Suite, WithServerInOptions):
    pass


def test_fsspec_batches_transactions_and_links(name):
    fs, root = fsspec.url_to_fs(f"{URL}/{name}")
    fs.pipe({f"{root}/a": b"0123456789", f"{root}/d/b": b"b"})
    assert pickle.loads(pickle.dumps(fs)).cat([f"{root}/a", f"{root}/d/b"]) == {
        f"{root}/a": b"0123456789",
        f"{root}/d/b": b"b",
    }
    assert fs.cat_ranges([f"{root}/a"] * 2, [1, 8], [3, 20]) == [b"12", b"89"]
    assert fs.cat_file(f"{root}/a", -3, -1) == b"78"
    with fs.transaction:
        with fs.open(f"{root}/a", "w") as file:
            file.write("new")
        assert (MNT / name / "a").read_text() == "0123456789"
    with fs.open(f"{root}/a", "ab") as file:
        file.write(b"er")
    fs.mv(f"{root}/a", f"{root}/d/a")
    (MNT / name / "e").mkdir()
    (MNT / name / "e/link").symlink_to("../d")
    fs.rm(f"{root}/e", recursive=True)
    assert fs.find(root) == [f"{root}/d/a", f"{root}/d/b"]
    assert (MNT / name / "d/a").read_text() == "newer"
