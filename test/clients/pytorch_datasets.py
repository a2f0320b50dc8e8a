import collections
import gc
import itertools
import json
import multiprocessing
import os
import random
import shutil
import socket
import subprocess
import threading
import unittest
import unittest.mock
from pathlib import Path

import torch
import torch.distributed

from trainfs._ordering import Order
from trainfs._prefetch import Prefetcher, Tasks
from trainfs.torch import DataLoader, FileDataset, MixedDataset, Sampler, ShardDataset

MNT, URL = Path(os.environ["MNT"]), f"trainfs://{os.environ['MDS']}/trainfs"
SAMPLES = 150
NODES = ["node0", "node1.example.org", "node2"]


def image(number):
    return random.Random(number).randbytes(5000)


def checked_number(sample):
    number = int(sample["__key__"][-4:] if "jpg" in sample else sample["__key__"][-8:-4])
    assert sample.get("jpg", sample.get("data")) == image(number)
    assert sample.get("txt", b"%d " % number * 50) == b"%d " % number * 50
    return number


def numbers(batches):
    return [number for batch in batches for number in batch.tolist()]


def setUpModule():
    for number in range(SAMPLES):
        Path(f"raw/{number % 2}").mkdir(parents=True, exist_ok=True)
        Path(f"raw/{number % 2}/{number:04}.jpg").write_bytes(image(number))
    subprocess.run(["cp", "-r", "raw", MNT / "loose"], check=True)
    for number in range(SAMPLES):
        Path(f"raw/{number % 2}/{number:04}.txt").write_bytes(b"%d " % number * 50)
    subprocess.run(["tfs", "pack", "-q", "-s", "66K", "raw", MNT / "packed"], check=True)
    subprocess.run(["tfs", "pack", "-q", "-s", "200K", "--split-by-type", "raw", MNT / "split"], check=True)


def run_rank(rank, results):
    socket.gethostname = lambda: NODES[rank]
    torch.distributed.init_process_group("gloo", init_method=f"file://{os.getcwd()}/group", rank=rank, world_size=3)
    results.put((rank, list(Sampler(ShardDataset(f"{URL}/packed")))))
    torch.distributed.barrier()


class Loaders(unittest.TestCase):
    def test_two_epochs_with_forked_workers_on_each_kind_of_dataset(self):
        kinds = [(FileDataset, "loose"), (ShardDataset, "packed"), (ShardDataset, "split")]
        for (kind, name), root in itertools.product(kinds, (URL, MNT)):
            dataset = kind(f"{root}/{name}", transform=checked_number)
            self.assertIn(dataset[-1], range(SAMPLES))  # the parent has used the connection before it forks
            loader = DataLoader(dataset, 8, num_workers=4, persistent_workers=name != "packed")
            epochs = []
            for epoch in 0, 1:
                loader.set_epoch(epoch)
                epochs.append(numbers(loader))
                self.assertEqual((sorted(epochs[-1]), len(loader)), (list(range(SAMPLES)), 19))
            self.assertNotEqual(*epochs)
            self.assertEqual(numbers(DataLoader(dataset, 5, prefetch=0)), epochs[0])

    def test_it_resumes_in_mid_epoch(self):
        dataset = ShardDataset(f"{URL}/packed", transform=checked_number)

        def loader(nodes, workers=0, seed=5):
            sampler = Sampler(dataset, rank=1, world_size=3, nodes=nodes, seed=seed)
            return DataLoader(dataset, 4, sampler=sampler, num_workers=workers)

        first = loader(NODES, 2)
        first.set_epoch(3)
        whole, head = numbers(first), numbers(itertools.islice(first, 5))
        state = json.loads(json.dumps(first.state_dict()))
        second = loader(NODES[::-1][1:] + NODES[:1])  # the job has got other nodes
        second.load_state_dict(state)
        second.set_epoch(3)
        self.assertEqual(second.state_dict(), state)
        self.assertEqual(head + numbers(second), whole)
        third = loader(NODES, seed=6)
        self.assertRaisesRegex(ValueError, "with another seed", third.load_state_dict, state)
        third.load_state_dict(second.state_dict())
        self.assertEqual(numbers(third), [])
        third.set_epoch(4)
        self.assertEqual(len(numbers(third)), 50)

    def test_it_resumes_from_the_states_of_a_release(self):
        top = Path("stored")
        shutil.unpack_archive(Path(__file__).parents[1] / "samples/7139e2c-loader.tar.xz", top)
        states = json.loads((top / "states.json").read_text())
        for name, dataset in ("files", FileDataset(top / "files")), ("shards", ShardDataset(top / "shards")):
            for stored in states[name]:
                loader = DataLoader(dataset, stored["batch_size"], sampler=Sampler(dataset, **stored["sampler"]))
                loader.load_state_dict(stored["state"])
                self.assertEqual([key for batch in loader for key in batch["__key__"]], stored["rest"])

    def test_it_prefetches_ten_batches_on_four_streams(self):
        dataset = FileDataset(MNT / "loose")
        fetch, fetched, together = dataset.fetch, threading.Semaphore(0), threading.Barrier(4, timeout=60)
        calls = itertools.count()

        def watched(indices):
            if next(calls) < 4:
                together.wait()
            fetched.release()
            return fetch(indices)

        dataset.fetch = watched
        batches = iter(DataLoader(dataset, 4, collate_fn=len))
        self.assertEqual(next(batches), 4)
        self.assertTrue(all(fetched.acquire(timeout=60) for _ in range(11 * 4)))
        self.assertEqual(next(calls), 11 * 4)

    def test_a_worker_needs_no_threads_while_reads_are_quick(self):
        clock, own_thread, size = threading.local(), threading.current_thread(), 256
        slow = range(100 * size, 150 * size)

        def fetch(indices):
            clock.now = getattr(clock, "now", 0) + sum(1e-3 if index in slow else 1e-6 for index in indices)
            return [(index, threading.current_thread() is own_thread) for index in indices]

        def batches_without_threads(is_worker):
            prefetcher, tasks = Prefetcher(fetch, 4, is_worker), Tasks()
            for count in 50, 200:  # the first pass is abandoned
                tasks.begin((range(at, at + size) for at in range(0, 200 * size, size)), 1, 10)
                batches = [prefetcher.take(task) for task in itertools.islice(tasks, count)]
                self.assertEqual([index for batch in batches for index, _ in batch], list(range(count * size)))
            return [number for number, batch in enumerate(batches) if batch[0][1]]

        with unittest.mock.patch("trainfs._prefetch.time", monotonic=lambda: getattr(clock, "now", 0)):
            self.assertEqual(batches_without_threads(is_worker=True), [*range(101), *range(164, 200)])
            self.assertEqual(batches_without_threads(is_worker=False), [])

    def test_workers_do_not_collect_inherited_objects(self):
        dataset = FileDataset(MNT / "loose")

        def is_collected(_):
            return any(each is dataset.files for each in gc.get_objects())

        self.assertEqual(list(DataLoader(dataset, SAMPLES, num_workers=1, collate_fn=is_collected)), [False])
        self.assertEqual(list(DataLoader(dataset, SAMPLES, collate_fn=is_collected)), [True])

    def test_it_works_with_the_plain_loader_and_reports_errors(self):
        dataset = ShardDataset(f"{URL}/split", types=["JPG"], transform=checked_number)
        plain = torch.utils.data.DataLoader(dataset, 16, sampler=Sampler(dataset), num_workers=2)
        self.assertEqual(sorted(numbers(plain)), list(range(SAMPLES)))
        self.assertEqual(ShardDataset(f"{URL}/split", types="txt")[0].keys(), {"__key__", "txt"})
        self.assertRaises(IndexError, dataset.__getitem__, SAMPLES)
        self.assertRaisesRegex(FileNotFoundError, "tfs pack", ShardDataset, f"{URL}/loose")
        self.assertRaisesRegex(ValueError, "to the sampler", DataLoader, dataset, seed=1, sampler=Sampler(dataset))
        (MNT / "links").mkdir()
        for name, target in ("file", "../loose/0/0000.jpg"), ("directory", "../loose"), ("loop", "loop"):
            (MNT / "links" / name).symlink_to(target)
        for root in URL, MNT:
            with self.assertWarnsRegex(UserWarning, "skipped 2 "):
                self.assertEqual(FileDataset(f"{root}/links").files, ["file"])
        missing = DataLoader(FileDataset(f"{URL}/loose", ["gone.jpg"]), num_workers=1)
        self.assertRaisesRegex(FileNotFoundError, "gone.jpg", list, missing)


class Relabelled(ShardDataset):
    def __getitem__(self, index):
        return super().__getitem__(index) + 1000


class Counting(FileDataset):
    """A sample is its index."""

    keyed_shuffle, identity = True, "counting"

    def __init__(self, shard_sizes):
        self.shard_sizes, self.transform, self.threads = shard_sizes, int, set()

    def __len__(self):
        return sum(self.shard_sizes)

    def fetch(self, indices):
        self.threads.add(threading.current_thread())
        return list(indices)

    def shard_nodes(self):
        return [[] for _ in self.shard_sizes]


def mark_dataset(_):
    torch.utils.data.get_worker_info().dataset.transform = lambda _: -1


class Conventions(unittest.TestCase):
    def test_subclasses_subsets_and_concatenations(self):
        data, relabelled, counting = (
            torch.utils.data,
            Relabelled(MNT / "packed", transform=checked_number),
            Counting([9]),
        )
        both = data.ConcatDataset([data.Subset(counting, [7, 2]), relabelled])
        for kind in DataLoader, data.DataLoader:
            self.assertEqual(sorted(numbers(kind(relabelled, 16))), list(range(1000, 1000 + SAMPLES)))
            self.assertEqual(sorted(numbers(kind(both, 16))), [2, 7, *range(1000, 1000 + SAMPLES)])
            if kind is DataLoader:  # it has prefetched
                self.assertNotIn(threading.current_thread(), counting.threads)
        first, second = DataLoader(data.Subset(counting, [1, 2, 3])), DataLoader(data.Subset(counting, [1, 2, 4]))
        next(iter(first))
        self.assertRaisesRegex(ValueError, "another dataset", second.load_state_dict, first.state_dict())

    def test_attributes_and_other_samplers(self):
        dataset = Counting([20])
        loader = DataLoader(dataset, 8, num_workers=1, worker_init_fn=mark_dataset, drop_last=True)
        self.assertEqual((loader.dataset, loader.batch_size, len(loader), numbers(loader)), (dataset, 8, 2, [-1] * 16))
        loader.sampler.set_epoch(1)
        self.assertEqual((loader.state_dict()["epoch"], loader.state_dict()["consumed"]), (1, 0))
        self.assertEqual([each.tolist() for each in DataLoader(dataset, batch_sampler=[[3], [1, 2]])], [[3], [1, 2]])
        other = DataLoader(dataset, 2, sampler=[5, 5, 4])
        self.assertEqual(numbers(other), [5, 5, 4])
        other.load_state_dict(other.state_dict())
        next(iter(other))
        self.assertRaisesRegex(ValueError, "use trainfs's Sampler", other.load_state_dict, other.state_dict())

    def test_a_subclass_of_the_sampler_gives_the_order(self):
        class Backwards(Sampler):
            def remaining(self):
                return super().remaining()[::-1]

        dataset = Counting([10])
        for kind in DataLoader, torch.utils.data.DataLoader:
            loader = kind(dataset, 4, sampler=Backwards(dataset, shuffle=False))
            self.assertEqual(numbers(loader), list(range(9, -1, -1)))

    def test_a_wrapped_mix_keeps_its_proportions_on_average(self):
        mix = MixedDataset([Counting([500]), Counting([500])], [1, 1])
        for wrapped in torch.utils.data.Subset(mix, range(1000)), torch.utils.data.ConcatDataset([mix]):
            for rank in range(4):
                first = sum(index < 500 for index in Sampler(wrapped, rank=rank, world_size=4))
                self.assertAlmostEqual(first, 125, delta=30)
            self.assertRaisesRegex(ValueError, "cannot contain a mix", MixedDataset, [wrapped], [1])

    def test_ranks_without_a_process_group_are_refused(self):
        with unittest.mock.patch.dict(os.environ, RANK="1", WORLD_SIZE="2"):
            loader = DataLoader(Counting([20]), 5)
            self.assertEqual(len(loader), 2)
            self.assertRaisesRegex(RuntimeError, "init_process_group", list, loader)

    def test_a_mix_resumes_with_other_ranks(self):
        mix = MixedDataset(
            [Counting([30, 30]), Relabelled(MNT / "packed", transform=checked_number)], [1, 3], samples=96
        )
        seen, state = [], None
        for ranks, batches in (4, 2), (2, 1), (3, None):
            for rank in range(ranks):
                loader = DataLoader(mix, 3, sampler=Sampler(mix, rank=rank, world_size=ranks))
                if state:
                    loader.load_state_dict(state)
                seen += numbers(itertools.islice(loader, batches))
            state = json.loads(json.dumps(loader.state_dict()))
        self.assertEqual((len(seen), len(set(seen)), sum(each < 1000 for each in seen)), (96, 96, 24))
        self.assertEqual(len(numbers(loader)), 32)  # a further pass is a whole epoch


class Splits(unittest.TestCase):
    def test_ranks_get_the_shards_of_their_nodes(self):
        dataset = ShardDataset(f"{URL}/packed")
        homes = dataset.shard_nodes()
        self.assertEqual(homes, ShardDataset(MNT / "packed").shard_nodes())
        home_of = [nodes[0] for nodes, size in zip(homes, dataset.shard_sizes, strict=True) for _ in range(size)]
        context = multiprocessing.get_context("fork")
        results = context.Queue()
        ranks = [context.Process(target=run_rank, args=(rank, results)) for rank in range(3)]
        for each in ranks:
            each.start()
        indices = dict(results.get(timeout=120) for _ in ranks)
        for each in ranks:
            each.join()
        self.assertEqual(sorted(itertools.chain(*indices.values())), list(range(SAMPLES)))
        for rank, own in indices.items():
            local = sum(home_of[index] == f"node{rank}" for index in own)
            self.assertEqual(local, min(50, home_of.count(f"node{rank}")))

    def test_every_split_is_even_and_complete(self):
        rng = random.Random(int(os.environ["TRAINFS_SEED"]))
        for _ in range(200):
            sizes = [rng.randrange(1, 30) for _ in range(rng.randrange(1, 20))]
            total, ranks = sum(sizes), rng.randrange(1, 12)
            shuffle, drop_last, sticky = (rng.random() < 0.5 for _ in range(3))
            places = [[rng.sample("abcde", rng.randrange(4)) for _ in sizes], rng.choices("abcd", k=ranks)]
            layout = rng.choice([[], [sizes], [sizes, *places]])
            order = Order(total, ranks, rng.randrange(-5, 1 << 70), shuffle, drop_last, 3, sticky, *layout)
            epochs = [[order.indices(rank, epoch).tolist() for rank in range(ranks)] for epoch in (0, 1)]
            self.assertEqual({len(each) for each in epochs[0]}, {total // ranks if drop_last else -(-total // ranks)})
            counts = collections.Counter(itertools.chain(*epochs[0]))
            self.assertEqual(len(counts), total - total % ranks if drop_last else total, order)
            self.assertLessEqual(set(counts), set(range(total)))
            if sticky:
                self.assertEqual([set(each) for each in epochs[0]], [set(each) for each in epochs[1]])


if __name__ == "__main__":
    unittest.main()
