import os
import subprocess
import tarfile
import uuid
from pathlib import Path

import fsspec
import hdfs
import pytest

import trainfs.datasets

MDS, MNT, PORT = os.environ["MDS"], Path(os.environ["MNT"]), int(os.environ["gateway_port"])  # noqa: SIM112
URL = f"trainfs://{MDS}/trainfs"


@pytest.fixture
def name():
    return uuid.uuid4().hex


def test_pandas_pyarrow_and_datasets(name):
    import datasets
    import pandas
    import pyarrow.dataset

    frame = pandas.DataFrame({"number": range(1000), "part": [each % 2 for each in range(1000)]})
    frame.to_csv(f"{URL}/{name}/table.csv", index=False)
    frame.to_parquet(f"{URL}/{name}/table.parquet")
    frame.to_parquet(f"{URL}/{name}/parts", partition_cols=["part"])
    assert frame.equals(pandas.read_csv(MNT / name / "table.csv"))
    assert frame.equals(pandas.read_csv(f"{URL}/{name}/table.csv"))
    assert frame.equals(pandas.read_parquet(f"{URL}/{name}/table.parquet"))
    fs, parts = fsspec.url_to_fs(f"{URL}/{name}/parts")
    table = pyarrow.dataset.dataset(parts, filesystem=fs, partitioning="hive").to_table()
    assert sorted(table["number"].to_pylist()) == list(range(1000))
    for streaming in False, True:
        loaded = datasets.load_dataset(
            "parquet", data_files=f"{URL}/{name}/*.parquet", split="train", streaming=streaming
        )
        assert [row["number"] for row in loaded] == list(range(1000))
    datasets.Dataset.from_pandas(frame).save_to_disk(f"{URL}/{name}/saved")
    assert datasets.load_from_disk(f"{URL}/{name}/saved")[999]["number"] == 999


def test_the_hdfs_client(name, tmp_path):
    client = hdfs.InsecureClient(f"http://localhost:{PORT}", user="daemon")
    client.write(f"/{name}/a", b"hello")
    assert (MNT / name / "a").read_bytes() == b"hello" and (MNT / name / "a").owner() == "daemon"
    with client.write(f"/{name}/a", append=True, encoding="utf-8") as writer:
        writer.write(" wörld")
    with client.read(f"/{name}/a", offset=6, length=6, encoding="utf-8") as reader:
        assert reader.read() == "wörld"
    with pytest.raises(hdfs.HdfsError, match="already exists"):
        client.write(f"/{name}/a", b"again")
    (MNT / name / "b").write_text("from the mount")
    assert client.list(f"/{name}") == ["a", "b"] and client.status(f"/{name}/c", strict=False) is None
    (tmp_path / "tree/sub dir").mkdir(parents=True)
    for file, size in ("empty", 0), ("sub dir/large+1", 20_000_000):
        (tmp_path / "tree" / file).write_bytes(os.urandom(size))
    for overwrite in False, True:
        client.upload(f"/{name}", str(tmp_path / "tree"), n_threads=2, overwrite=overwrite)
    client.download(f"/{name}/tree", str(tmp_path / "back"))
    for copy in MNT / name / "tree", tmp_path / "back":
        subprocess.run(["diff", "-r", tmp_path / "tree", copy], check=True)
    assert client.content(f"/{name}/tree")["length"] == 20_000_000
    client.rename(f"/{name}/a", f"/{name}/tree")
    client.set_permission(f"/{name}/tree/a", "600")
    client.set_times(f"/{name}/tree/a", modification_time=5000)
    client.set_replication(f"/{name}/tree/a", 1)
    assert ((MNT / name / "tree/a").stat().st_mode, (MNT / name / "tree/a").stat().st_mtime) == (0o100600, 5)
    assert client.delete(f"/{name}", recursive=True) and not (MNT / name).exists()


def test_the_webhdfs_of_fsspec(name):
    fs = fsspec.filesystem("webhdfs", host="localhost", port=PORT, user="daemon")
    data = os.urandom(12_000_000)
    with fs.open(f"/{name}/f", "wb") as file:
        for at in range(0, len(data), 1_000_000):
            file.write(data[at : at + 1_000_000])
    assert (MNT / name / "f").read_bytes() == data == fs.cat(f"/{name}/f")
    assert fs.cat_file(f"/{name}/f", 5_000_000, 5_000_100) == data[5_000_000:5_000_100]
    fs.cp(f"/{name}/f", f"/{name}/g")
    fs.mv(f"/{name}/g", f"/{name}/h")
    assert fs.ls(f"/{name}") == [f"/{name}/f", f"/{name}/h"] and fs.du(f"/{name}") == 2 * len(data)
    with pytest.raises(FileNotFoundError):
        fs.info(f"/{name}/g")
    with pytest.raises(PermissionError):
        fs.chown(f"/{name}/f", "root")
    fs.rm(f"/{name}", recursive=True)
    assert not fs.exists(f"/{name}") and not (MNT / name).exists()


@pytest.mark.parametrize("cache", ["filecache", "blockcache"])
def test_the_caches_of_fsspec_notice_a_change(name, tmp_path, cache):
    options = {cache: {"cache_storage": str(tmp_path), "check_files": True}}
    for data in b"one", b"two":
        (MNT / name).write_bytes(data)
        for root in f"webhdfs://localhost:{PORT}", URL:
            with fsspec.open(f"{cache}::{root}/{name}", **options) as file:
                assert file.read() == data


@pytest.mark.parametrize("codec", ["none", "lz4", "zstd"])
def test_shards(name, tmp_path, codec):
    import webdataset

    expected = {}
    for number in range(100):
        key = f"{'deep' * 30}/é{number}"
        expected[key] = {"jpg": os.urandom(3000), "meta.json": b'{"a": %d} ' % number * 100}
        for kind, data in expected[key].items():
            (tmp_path / key).parent.mkdir(exist_ok=True)
            (tmp_path / f"{key}.{kind}").write_bytes(data)
    subprocess.run(["tfs", "pack", "-s", "100K", "-c", codec, tmp_path, MNT / name], check=True)
    shards = sorted(map(str, (MNT / name).glob("shard-*.tar")))
    sizes = [os.path.getsize(each) for each in shards[:-1]]
    assert len(sizes) > 3 and all(90_000 < each < 110_000 for each in sizes)
    with tarfile.open(shards[0]) as tar:
        assert tar.getnames()[1].endswith({"none": ".json", "lz4": ".json.lz4", "zstd": ".json.zst"}[codec])
    readers = [trainfs.datasets.ShardDataset(f"{URL}/{name}", verify=True)]
    if codec == "none":
        readers.append(webdataset.WebDataset(shards, shardshuffle=False))
    for reader in readers:
        assert {each["__key__"]: {kind: each[kind] for kind in ("jpg", "meta.json")} for each in reader} == expected
    with tarfile.open(shards[0]) as tar, open(shards[0], "r+b") as file:
        os.pwrite(file.fileno(), b"overwritten", tar.getmembers()[0].offset_data)
    with pytest.raises(OSError, match="checksum mismatch"):
        readers[0][0]


def test_an_outage_does_not_look_like_missing_files():
    fs = fsspec.filesystem("trainfs", host=MDS, fsname="trainfs", soft=True, soft_timeout=1)
    volume, _ = fs.resolve("/")
    minicluster = [Path(os.environ["ROOT"], "tools/minicluster")]
    subprocess.run([*minicluster, "kill", os.environ["CLUSTER"], "mds"], check=True)
    try:
        calls = [fs.exists, fs.isfile, fs.isdir, fs.find, lambda path: fs.glob(f"{path}/*")]
        calls += [lambda path: list(fs.walk(path)), lambda path: list(volume.walk(path))]
        for call in [*calls, lambda path: volume.access(path, os.R_OK)]:
            with pytest.raises(OSError, match="Input/output error"):
                call("/unknown")
    finally:
        subprocess.run([*minicluster, "start", os.environ["CLUSTER"], "mds"], check=True)
