"""Reads every sample once with a cold client, in several ways. The OSTs have the data in memory."""

import os
import random
import statistics
import time
from pathlib import Path

from testbed import SAMPLE_BYTES, in_processes, sample_number

import trainfs
from trainfs.torch import DataLoader, FileDataset, Sampler, ShardDataset

BATCH = 256
TICKS = os.sysconf("SC_CLK_TCK")


def cpu_seconds(testbed):
    """Of the whole machine, and of the servers."""
    user, nice, system, _, _, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    fields = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in testbed.server_pids]
    return (user + nice + system + irq + softirq) / TICKS, sum(int(each[11]) + int(each[12]) for each in fields) / TICKS


def batches(items):
    return (items[at : at + BATCH] for at in range(0, len(items), BATCH))


def readers(testbed, mount, processes):
    """Each takes the number of a process, and returns how many samples it has read."""
    names = random.Random(1).sample(testbed.names, len(testbed.names))

    def read_file(name):
        with open(f"{mount}/loose/{name}", "rb", buffering=0) as file:
            return file.readall()

    def count(fetch, items):
        return sum(len([*map(sample_number, fetch(batch))]) for batch in batches(items))

    def files_of_mount(number):
        return count(lambda batch: [*map(read_file, batch)], names[number::processes])

    def read_many(number):
        with trainfs.Volume(testbed.host, "trainfs/loose", noatime=True) as volume:
            return count(volume.read_many, names[number::processes])

    def sequential(number):
        buffer, total = bytearray(1 << 20), 0
        for shard in sorted(mount.glob("packed/*.tar"))[number::processes]:
            with open(shard, "rb", buffering=0) as file:
                total += sum(iter(lambda: file.readinto(buffer), 0))
        return total // (SAMPLE_BYTES + 512)

    def shards(number):
        dataset = ShardDataset(f"{testbed.url}/packed")
        loader = DataLoader(
            dataset, BATCH // 4, sampler=Sampler(dataset, rank=number, world_size=processes), collate_fn=list
        )
        return sum(len([sample_number(each["jpg"]) for each in batch]) for batch in loader)

    return {"mount, files": files_of_mount, "read_many": read_many, "mount, sequential": sequential, "shards": shards}


def measure(testbed, row, processes):
    """Returns samples per second, and the microseconds of CPU for each: of the client side, and in all."""
    with testbed.mount() as mount:
        reader = readers(testbed, mount, processes)[row]
        (machine, servers), begun = cpu_seconds(testbed), time.monotonic()
        samples = sum(in_processes(reader, range(processes)))
        seconds, (machine_after, servers_after) = time.monotonic() - begun, cpu_seconds(testbed)
    assert samples > 0.99 * len(testbed.names)
    busy = machine_after - machine
    return samples / seconds, (busy - servers_after + servers) / samples * 1e6, busy / samples * 1e6


def two_epochs(testbed, kind, through_mount):
    with testbed.mount() as mount:
        root = mount if through_mount else testbed.url
        if kind == "files":
            dataset = FileDataset(f"{root}/loose", testbed.names, transform=lambda each: sample_number(each["data"]))
        else:
            dataset = ShardDataset(f"{root}/packed", transform=lambda each: sample_number(each["jpg"]))

        def run(_):
            loader, rates = DataLoader(dataset, 64, num_workers=4), []
            for epoch in 0, 1:
                loader.set_epoch(epoch)
                begun, seen = time.monotonic(), [number for batch in loader for number in batch.tolist()]
                rates.append(len(seen) / (time.monotonic() - begun))
                assert sorted(seen) == list(range(len(testbed.names)))
            return rates

        return in_processes(run, [0])[0]


def run(testbed, turns):
    rows = [(row, processes) for row in readers(testbed, None, 1) for processes in (1, 4)]
    runs = {row: [] for row in rows}
    for turn in range(turns):
        for row in rows[:: -1 if turn % 2 else 1]:
            runs[row].append(measure(testbed, *row))
    medians = {row: [*map(statistics.median, zip(*each, strict=True))] for row, each in runs.items()}
    print(
        "| reader | processes | samples/s | MB/s | client CPU, us/sample | all CPU, us/sample |\n| --- |"
        + " ---: |" * 5
    )
    for (row, processes), (rate, client, machine) in medians.items():
        print(
            f"| {row} | {processes} | {rate:,.0f} | {rate * SAMPLE_BYTES / 1e6:,.0f} | {client:.0f} | {machine:.0f} |"
        )
    best = {row: max(medians[row, 1], medians[row, 4]) for row, _ in rows}
    cheapest = {row: min(medians[row, 1][1], medians[row, 4][1]) for row, _ in rows}
    print(f"\nread_many : mount, samples/s: {best['read_many'][0] / best['mount, files'][0]:.2f} (goal: at least 1.5)")
    print(f"read_many : mount, client CPU: {cheapest['read_many'] / cheapest['mount, files']:.2f} (goal: at most 0.5)")
    print(f"shards : sequential mount: {best['shards'][0] / best['mount, sequential'][0]:.2f} (goal: at least 0.7)\n")
    print("| DataLoader with 4 workers | first epoch, samples/s | second epoch |\n| --- | ---: | ---: |")
    for kind in "files", "shards":
        for through_mount in True, False:
            first, second = two_epochs(testbed, kind, through_mount)
            print(
                f"| {kind}, {'mount' if through_mount else 'libtrainfs'} | {first:,.0f} | {second:,.0f} |", flush=True
            )
