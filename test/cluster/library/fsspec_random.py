"""The same random fsspec calls on a mount and by URL must give the same results and the same trees.

The calls avoid the differences that docs/users/python.md lists.
"""

import os
import random
import shutil
import stat
from glob import has_magic
from pathlib import Path

import pytest
from fsspec.implementations.local import LocalFileSystem

from trainfs.fsspec import TrainfsFileSystem

MDS, MNT = os.environ["MDS"], Path(os.environ["MNT"])
NAMES = ["a", "b", "c1", "c[1]", "é #%20"]
PATTERNS = ["*", "**", "c?", "c[12]", "*/a", "**/b", "a/*"]
MODES = ["rb", "wb", "ab", "xb", "r+b", "w+b", "a+b"]


def tree(root):
    found = {}
    for directory, directories, files in os.walk(root):
        for path in (Path(directory, name) for name in directories + files):
            status = path.lstat()
            content = path.read_bytes() if stat.S_ISREG(status.st_mode) else None
            if path.is_symlink():
                content = os.path.relpath(os.path.realpath(path), root)
            found[str(path.relative_to(root))] = (oct(status.st_mode), content)
    return found


def use_file(fs, path, mode, seed):
    draw, results = random.Random(seed), []
    with fs.open(path, mode, block_size=draw.choice([None, 0, 7, 100])) as file:
        if "a" in mode:
            file.seek(0, os.SEEK_END)  # the local file system of fsspec rewinds it
        for _ in range(8):
            number, data = draw.randrange(40), bytes(draw.choices(b"xyz\n", k=draw.randrange(30)))
            calls = [("tell",), ("flush",)]
            if "a" not in mode:
                calls += [("seek", number), ("seek", 0, os.SEEK_END), ("seek", number, os.SEEK_CUR)]
            if "r" in mode or "+" in mode:
                calls += [("read", number), ("read",), ("readline",), ("readline", number), ("readlines",)]
            if mode != "rb":
                calls += [("write", data)] * 3 + [("truncate", number)] * ("a" not in mode)
            name, *arguments = draw.choice(calls)
            if name == "truncate" or (name.startswith("readline") and "+" in mode):
                file.flush()  # io.BufferedRandom would go on with what it has buffered
            results.append((name, getattr(file, name)(*arguments)))
            if name == "flush":
                results.append(fs.cat_file(path))
    return results


def described(info):
    size = info["size"] if info["type"] == "file" else None
    return info["name"], info["type"], size, info["mode"], info["islink"], info["nlink"]


def listing(fs, path):
    return sorted((each["name"], "link") if each["islink"] else described(each) for each in fs.ls(path, detail=True))


def download(fs, path, scratch, recursive):
    shutil.rmtree(scratch, ignore_errors=True)
    scratch.mkdir()
    fs.get(path, str(scratch), recursive=recursive)
    return tree(scratch)


def draw_calls(draw, seen, scratch):
    """Returns calls by name. Each takes a file system, and a function that makes a path of it."""
    existing = sorted(tree(seen))

    def choose():
        if existing and draw.random() < 0.6:
            return draw.choice(existing)
        parent = draw.choice(["", "", *existing, *NAMES[:1]])
        return os.path.join(parent, draw.choice(NAMES))

    one, two, flag, seed = choose(), choose(), draw.random() < 0.5, draw.random()
    data, mode, pattern = draw.randbytes(draw.randrange(60)), draw.choice(MODES), draw.choice(PATTERNS)
    start, end, depth = draw.choice([None, 0, 3, -5]), draw.choice([None, 100]), draw.choice([None, 1, 2])
    if end and start == -5:
        end = 1 << 20  # The local file system raises ValueError if the start is beyond the end.
    calls = {
        "pipe": lambda fs, at: fs.pipe_file(at(one), data, mode="create" if flag else "overwrite"),
        "open": lambda fs, at: use_file(fs, at(one), mode, seed),
        "text": lambda fs, at: (fs.write_text(at(one), "é\r\nx", "utf-8"), fs.read_text(at(one), "utf-8")),
        "touch": lambda fs, at: fs.touch(at(one), truncate=flag),
        "mkdir": lambda fs, at: fs.mkdir(at(one), create_parents=flag),
        "makedirs": lambda fs, at: fs.makedirs(at(one), exist_ok=flag),
        "rmdir": lambda fs, at: fs.rmdir(at(one)),
        "cat_file": lambda fs, at: fs.cat_file(at(one), start, end),
        "is": lambda fs, at: [test(at(one)) for test in (fs.exists, fs.lexists, fs.isdir, fs.isfile, fs.islink)],
        "info": lambda fs, at: described(fs.info(at(one))),
        "ls": lambda fs, at: listing(fs, at(one)),
        "find": lambda fs, at: fs.find(at(one), maxdepth=depth, withdirs=flag),
        "glob": lambda fs, at: fs.glob(at(pattern)),
        "cp_file": lambda fs, at: fs.cp_file(at(one), at(two)),
    }
    source, target = seen / one, seen / two
    if flag or not source.is_dir():
        calls["rm"] = lambda fs, at: fs.rm(at(one), recursive=flag)
    if source.is_file():
        calls["chmod"] = lambda fs, at: fs.chmod(at(one), 0o600 if flag else 0o755)
        calls["link"] = lambda fs, at: fs.link(at(one), at(two), follow_symlinks=False)
    # Where a rename fails, shutil.move() tries a copy, which can leave a part of the tree behind.
    is_plain_move = target.parent.is_dir() and not (source.is_dir() and target.is_file())
    if is_plain_move and not os.path.lexists(target / source.name) and not f"{two}/".startswith(f"{one}/"):
        calls["mv"] = lambda fs, at: fs.mv(at(one), at(two), recursive=flag)
    if has_magic(one) and not os.path.lexists(source):  # a pattern, which the local rm and mv do not expand
        calls = {name: call for name, call in calls.items() if name not in ("rm", "mv")}
    if not has_magic(one):
        calls["cat"] = lambda fs, at: fs.cat([at(one), at("c[12]")], on_error="omit")
        calls["get"] = lambda fs, at: download(fs, at(one), scratch, flag)
        if len(existing) < 25:
            calls["copy"] = lambda fs, at: fs.copy(at(one), at(two), recursive=flag)
    return calls, (one, two, flag, mode, pattern)


def outcome(call, fs, root):
    try:
        result = call(fs, lambda path: f"{root}/{path}")
    except OSError as error:
        return error
    return repr(sorted(result.items()) if isinstance(result, dict) else result).replace(root, "")


@pytest.mark.parametrize("auto_mkdir", [False, True])
def test_random_operations(auto_mkdir, tmp_path):
    draw = random.Random(f"{os.environ['TRAINFS_SEED']} {auto_mkdir}")
    mounted, direct = MNT / f"mounted-{auto_mkdir}", MNT / f"direct-{auto_mkdir}"
    local, remote = LocalFileSystem(auto_mkdir=auto_mkdir), TrainfsFileSystem(auto_mkdir=auto_mkdir)
    succeeded = set()
    for step in range(int(os.environ["STEPS"]) // 2):
        for root in (mounted, direct) if step % 75 == 0 else ():
            shutil.rmtree(root, ignore_errors=True)
            (root / "a").mkdir(parents=True)
            (root / "c1").write_bytes(b"one\ntwo\n")
        calls, arguments = draw_calls(draw, mounted, tmp_path / "downloads")
        name = draw.choice(sorted(calls) + [each for each in ("open", "open", "mv", "mv") if each in calls])
        right = outcome(calls[name], local, str(mounted))
        found = outcome(calls[name], remote, f"{MDS}/trainfs/{direct.name}")
        where = f"step {step}: {name} with {arguments}"
        if isinstance(right, OSError):
            assert isinstance(found, OSError), f"{where}: {right!r}"
            # The two make missing parents at different moments, and differ in the error for a file among them.
            if auto_mkdir:
                for directory, _, _ in [*os.walk(mounted)]:
                    (direct / Path(directory).relative_to(mounted)).mkdir(exist_ok=True)
            elif not any((mounted / parent).is_file() for each in arguments[:2] for parent in Path(each).parents):
                assert isinstance(found, type(right)) or name == "mv", f"{where}: {right!r}, {found!r}"
        else:
            assert found == right, where
            succeeded.add(name)
        assert tree(direct) == tree(mounted), where
    assert len(succeeded) >= 8
