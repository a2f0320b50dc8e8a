"""What the random comparison leaves out: literal names, patterns, links, durability, and keys for one directory."""

import asyncio
import base64
import contextlib
import os
import pickle
import random
import re
import warnings
import zipfile
from pathlib import Path

import fsspec
import pytest
from fsspec.implementations.asyn_wrapper import AsyncFileSystemWrapper

import trainfs
from trainfs._keys import parse_key_directory
from trainfs._storage import open_storage
from trainfs.fsspec import TrainfsFileSystem

MDS, MNT, TEAM_KEY = os.environ["MDS"], Path(os.environ["MNT"]), os.environ["TEAM_KEY"]
URL = f"trainfs://{MDS}/trainfs"
fsspec.register_implementation("trainfs", TrainfsFileSystem, clobber=True)
fs = TrainfsFileSystem()


@pytest.fixture
def seen(request):
    (MNT / request.node.name).mkdir()
    return MNT / request.node.name


@pytest.fixture
def root(seen):
    return f"{URL}/{seen.name}"


def files(directory):
    return {str(each.relative_to(directory)): each.read_text() for each in directory.rglob("*") if each.is_file()}


def test_a_name_that_exists_is_literal(root, seen, tmp_path):
    fs.pipe({f"{root}/d[1]/f[1]": b"literal", f"{root}/d[1]/f1": b"near", f"{root}/d1/f1": b"other"})
    assert fs.cat(f"{root}/d[1]/f[1]") == b"literal"
    assert list(fs.cat([f"{root}/d[1]/f[1]"]).values()) == [b"literal"]
    assert list(fs.cat(f"{root}/d[12]/f?").values()) == [b"other"]
    assert list(fs.cat(f"{root}/d[1]/f?").values()) == [b"near"]
    fs.get(f"{root}/d[1]", str(tmp_path), recursive=True)
    assert files(tmp_path) == {"d[1]/f[1]": "literal", "d[1]/f1": "near"}
    fs.put(str(tmp_path / "d[1]/f[1]"), f"{root}/put")
    fs.copy(f"{root}/d[1]/f[1]", f"{root}/copied")
    fs.copy([f"{root}/d[1]/f[1]"], f"{root}/listed")
    fs.mv(f"{root}/d[1]/f[1]", f"{root}/moved")
    fs.rm(f"{root}/d[1]", recursive=True)
    assert files(seen) == {"d1/f1": "other", **dict.fromkeys(["put", "copied", "listed/f[1]", "moved"], "literal")}


@pytest.mark.parametrize("form", ["path", "pattern", "list", "other_volume"])
def test_a_move_keeps_modes_and_links(form, root, seen):
    fs.pipe({f"{root}/run/sub/private": b"p", f"{root}/kept/file": b"k"})
    fs.chmod(f"{root}/run/sub/private", 0o600)
    (seen / "run/link").symlink_to("../kept")
    if form == "other_volume":
        TrainfsFileSystem(MDS, f"trainfs/{seen.name}").mv(f"{root}/run", "/new")
    else:
        sources = {"path": f"{root}/run", "pattern": f"{root}/run/*", "list": [f"{root}/run/sub", f"{root}/run/link"]}
        fs.mv(sources[form], f"{root}/new")
    assert files(seen) == {"new/sub/private": "p", "kept/file": "k"} and not (seen / "run/sub").exists()
    assert (seen / "new/sub/private").stat().st_mode & 0o777 == 0o600
    assert fs.info(f"{root}/new/link")["destination"] == "../kept"


def test_links(root, seen):
    fs.pipe(f"{root}/deep/er/file", b"data")
    fs.symlink(f"{root}/deep/er", f"{root}/short")
    fs.symlink(f"{root}/deep/er/file", f"{root}/short/link")
    assert (seen / "deep/er/link").read_text() == "data"
    with pytest.raises(OSError, match="same file"):
        fs.cp_file(f"{root}/short/link", f"{root}/deep/er/file")
    fs.rm(f"{root}/short", recursive=True, maxdepth=2)
    assert os.listdir(seen) == ["deep"] and (seen / "deep/er/file").read_text() == "data"


def test_files(root, seen):
    with fsspec.open(f"{root}/log", "w", block_size=0, client_kwargs={}) as log, fs.open(f"{root}/log") as reader:
        for line in "one\n", "two\n":
            print(line, end="", file=log, flush=True)
            assert reader.readline() == line.encode()
        assert pickle.loads(pickle.dumps(reader)).tell() == 8
    with fs.open(f"{root}/log") as file:
        assert not zipfile.is_zipfile(file)
    with pytest.raises(OSError, match="unknown option"):
        TrainfsFileSystem(sofft=True).exists(root)


def test_keywords_of_other_protocols(root):
    assert TrainfsFileSystem(asynchronous=False, loop=object(), batch_size=8, anon=True).isdir(root)


def test_the_calls_of_zarr(root, seen):
    plain, path = fsspec.url_to_fs(f"{root}/array", asynchronous=True)
    store = pickle.loads(pickle.dumps(AsyncFileSystemWrapper(plain, asynchronous=True)))
    chunks = [f"{path}/c/{row}/{column}" for row in range(3) for column in range(3)]

    async def use():
        await asyncio.gather(*(store._pipe_file(each, b"0123") for each in chunks))
        assert await store._find(f"{path}/") == chunks
        assert await store._ls(f"{path}/c/0", detail=False) == chunks[:3]
        assert [f"{top}/{name}" async for top, _, names in store._walk(path) for name in names] == chunks
        assert await store._cat_ranges(chunks[:3], [None, 1, -1], [None, 3, None]) == [b"0123", b"12", b"3"]
        for key in "gone", "c", "c/0/0/zarr.json":  # Zarr takes only these errors for a missing key.
            with pytest.raises((FileNotFoundError, IsADirectoryError, NotADirectoryError)):
                await store._cat_file(f"{path}/{key}")
        await store._rm(path, recursive=True)

    asyncio.run(use())
    assert not os.listdir(seen)


def test_closing_and_copying_sync(root, monkeypatch):
    synced, fsync = [], trainfs.File.fsync
    monkeypatch.setattr(trainfs.File, "fsync", lambda file: (fsync(file), synced.append(file.fgetsize())))
    fs.pipe(f"{root}/a", b"123")
    fs.copy(f"{root}/a", f"{root}/b")
    TrainfsFileSystem(fsync=False).pipe(f"{root}/c", b"1")
    assert synced == [3, 3]


def test_absolute_paths():
    team = TrainfsFileSystem(key=TEAM_KEY, paths="absolute")
    team.makedirs(f"{URL}/home/team", exist_ok=True)
    team.pipe(f"{URL}/home/team/run/model.pt", b"weights")
    (MNT / "home/team/latest").symlink_to("/mnt/trainfs/home/team/run")
    for each in fs, team, pickle.loads(pickle.dumps(team)):
        assert each.cat(f"{URL}/home/../home//team/latest/model.pt") == b"weights"
        assert each.glob(f"{URL}/home/team/run/*") == [f"{MDS}/trainfs/home/team/run/model.pt"]
    for path in "model.pt", "home/teams/model.pt", "home/team/../model.pt":
        with pytest.raises(PermissionError, match="limited to /home/team"):
            team.pipe(f"{URL}/{path}", b"")
    with trainfs.Volume(MDS, "trainfs/home", key=TEAM_KEY, paths="absolute") as volume:
        volume.chdir("/team/run")
        assert (volume.getcwd(), volume.read_many(["model.pt"])) == ("/team/run", [b"weights"])
    with pytest.raises(ValueError, match="'absolute' or 'relative'"):
        TrainfsFileSystem(paths="abs")


def test_relative_paths_and_their_warning(monkeypatch):
    team = TrainfsFileSystem(key=TEAM_KEY)
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        team.pipe(f"{URL}/plain", b"1")
        TrainfsFileSystem(key=TEAM_KEY, paths="relative").pipe(f"{URL}/home/team/meant", b"2")
    with pytest.warns(UserWarning, match="names /home/team/home/team/meant"):
        assert team.cat(f"{URL}/home/team/meant") == b"2"
    with pytest.warns(UserWarning, match="TRAINFS_PATHS"), trainfs.Volume(MDS, "trainfs", key=TEAM_KEY) as volume:
        open_storage(f"{URL}/home/team/plain", volume)
    monkeypatch.setenv("TRAINFS_KEY", TEAM_KEY)
    monkeypatch.setenv("TRAINFS_PATHS", "absolute")
    storage, path = open_storage(f"{URL}/home/team/plain", None)
    assert storage.read_files([path]) == [b"1"]


def test_a_corrupt_key_raises_only_value_error():
    draw, text = random.Random(os.environ["TRAINFS_SEED"]), Path(TEAM_KEY).read_bytes()
    assert parse_key_directory(text) == [b"home", b"team"]
    encoded = re.search(rb"BEGIN CERTIFICATE-----([^-]*)", text)[1]
    for _ in range(2000):
        der = bytearray(base64.b64decode(encoded))
        for _ in range(8):
            der[draw.randrange(len(der))] = draw.randrange(256)
        with contextlib.suppress(ValueError):
            parse_key_directory(text.replace(encoded, base64.b64encode(der[: draw.randrange(2 * len(der))])))
