"""Properties of the sampler's orders. `sample_orders.py --write` prints the stored states of version 2."""

import collections
import dataclasses
import itertools
import json
import os
import random
import sys
import tracemalloc
import unittest
from pathlib import Path
from unittest import mock

import numpy

from trainfs._keyed import permute
from trainfs._mixing import MixedDataset, sources_of
from trainfs._ordering import Order
from trainfs._schedule import Schedule, resume

# With given ranks, the sampler needs only its base class from PyTorch.
torch = mock.Mock(**{"utils.data.DistributedSampler": object})
with mock.patch.dict(sys.modules, {f"torch{name}": torch for name in ("", ".distributed", ".utils", ".utils.data")}):
    from trainfs._sampler import Sampler

ROUNDS = int(os.environ.get("ROUNDS", 25))
STORED = Path(__file__).parents[2] / "samples/loader/states2.jsonl"


class Numbers:
    """A dataset of shards, whose samples are its name and their index."""

    def __init__(self, name, shard_sizes):
        self.identity, self.shard_sizes = name, shard_sizes

    def __len__(self):
        return sum(self.shard_sizes)

    def __getitem__(self, index):
        return self.identity, range(len(self))[index]

    def shard_nodes(self):
        return [[f"node{shard % 2}"] for shard in range(len(self.shard_sizes))]


def keyed_order(dataset, ranks, rank_nodes=None):
    parts = sources_of(dataset)
    sizes = [size for part in parts for size in part.sizes]
    homes = [nodes for part in parts for nodes in part.nodes()]
    sources = [len(part.sizes) for part in parts]
    return Order(len(dataset), ranks, 1, True, False, 16, False, sizes, homes, rank_nodes, sources)


def with_ranks(rng, order):
    ranks = rng.randrange(1, 9)
    return dataclasses.replace(order, world_size=ranks, rank_nodes=rng.choice([None, rng.choices("abcd", k=ranks)]))


def random_order(rng):
    sources = [rng.randrange(1, 6) for _ in range(rng.randrange(1, 4))]
    sizes = [rng.randrange(rng.choice([3, 40])) for _ in range(sum(sources))]
    homes = [rng.sample("abcde", rng.randrange(3)) for _ in sizes]
    layout = rng.choice([[], [sizes, homes], [sizes, homes, None, sources], [sizes, homes, None, sources]])
    shuffle, drop_last, sticky = rng.random() < 0.8, rng.random() < 0.3, rng.random() < 0.3
    return with_ranks(rng, Order(sum(sizes), 1, rng.randrange(-5, 1 << 70), shuffle, drop_last, 2, sticky, *layout))


def by_rank(schedule, start=0):
    return [list(schedule.samples(rank, start)) for rank in range(schedule.world_size)]


def stored_states():
    rng, stored = random.Random(2), []
    while len(stored) < 6:
        order = random_order(rng)
        own = with_ranks(rng, order)
        if order.per_rank > 8 and own.world_size != order.world_size:
            schedule, start = resume(Schedule(order, 3).state(4, "name"), own, lambda: "name")
            stored.append({"state": schedule.state(start + 1, "name"), "rest": by_rank(schedule, start + 1)})
    return stored


class Orders(unittest.TestCase):
    def setUp(self):
        self.rng = random.Random(int(os.environ["TRAINFS_SEED"]))

    def test_each_sample_comes_once_however_the_ranks_change(self):
        for _ in range(ROUNDS):
            own = random_order(self.rng)
            schedule, start, seen, slack = Schedule(own, self.rng.randrange(3)), 0, [], 0
            for is_last in False, False, False, True:
                rest = by_rank(schedule, start)
                self.assertEqual({len(each) for each in rest}, {schedule.end - start})
                steps = len(rest[0]) if is_last else self.rng.randrange(len(rest[0]) // 2 + 1)
                seen += [sample for each in rest for sample in each[:steps]]
                slack += own.world_size - 1
                state = json.loads(json.dumps(schedule.state(start + steps, "name")))
                if start + steps:
                    self.assertEqual(by_rank(*resume(state, own, lambda: "name")), [each[steps:] for each in rest])
                other = with_ranks(self.rng, own)
                if start + steps and not other.per_rank:
                    self.assertRaisesRegex(ValueError, "on fewer ranks", resume, state, other, lambda: "name")
                else:
                    own = other
                schedule, start = resume(state, own, lambda: "name")
            self.assertLessEqual(set(seen), set(range(own.samples)))
            missing, repeated = own.samples - len(set(seen)), len(seen) - len(set(seen))
            self.assertEqual(repeated if own.drop_last else missing, 0, state)
            self.assertLessEqual(missing + repeated, slack, state)

    def test_each_sample_comes_once_however_far_the_loader_is_ahead(self):
        for _ in range(ROUNDS // 4):
            dataset = Numbers("a", [self.rng.randrange(1, 40) for _ in range(4)])
            keyed, state, seen, slack = self.rng.random() < 0.5, None, [], 0
            for is_last in False, False, False, True:
                ranks, share, ahead = self.rng.randrange(1, 5), self.rng.random(), self.rng.choice([0, 3, 200])
                for rank in range(ranks):
                    sampler = Sampler(dataset, rank=rank, world_size=ranks, keyed=keyed)
                    if state:
                        sampler.load_state_dict(state)
                    start, steps = sampler.start, len(sampler) if is_last else int(share * len(sampler))
                    seen += list(itertools.islice(sampler, steps + ahead))[:steps]
                    sampler.remaining()  # this begins no pass
                state, slack = json.loads(json.dumps(sampler.state_dict(start + steps))), slack + ranks - 1
            self.assertEqual(set(seen), set(range(len(dataset))), state)
            self.assertLessEqual(len(seen), len(dataset) + slack, state)
            list(sampler)
            self.assertEqual((len(sampler), len(list(sampler))), (sampler.num_samples,) * 2)

    def test_other_settings_and_foreign_states_are_refused(self):
        order = keyed_order(Numbers("a", [50, 50]), 2)
        state = Schedule(order, 0).state(10, "a")
        self.assertRaisesRegex(ValueError, "another dataset", resume, state, order, lambda: "b")
        for message, change in {
            "dataset": {"shard_sizes": [40, 60]},
            "keyed": {"sources": None},
            "seed, window": {"seed": 2, "window": 3},
        }.items():
            other = dataclasses.replace(order, **change)
            self.assertRaisesRegex(ValueError, f"another {message};", resume, state, other, lambda: "a")
        self.assertEqual(resume({**state, "consumed": 50}, order, lambda: "b")[1], 50)
        self.assertRaisesRegex(ValueError, "newer trainfs", resume, {**state, "version": 3}, order, lambda: "a")
        for broken in {}, {**state, "consumed": -1}, {**state, "consumed": "1"}, {**state, "resizes": [{}]}:
            self.assertRaisesRegex(ValueError, "not a state", resume, broken, order, lambda: "a")

    def test_stored_states_give_the_stored_samples(self):
        for stored in map(json.loads, STORED.read_text().splitlines()):
            own = Order(**{**stored["state"]["order"], "world_size": len(stored["rest"]), "rank_nodes": None})
            self.assertEqual(by_rank(*resume(stored["state"], own, lambda: "name")), stored["rest"])

    def test_the_keyed_permutation_is_a_bijection_without_a_trend(self):
        for count in 1, 2, 1024, 1025, 4096, 4097, self.rng.randrange(3000, 6000):
            shuffled = permute(numpy.arange(count), count, self.rng.getrandbits(64))
            self.assertEqual(sorted(shuffled.tolist()), list(range(count)))
        for other in numpy.arange(count), numpy.roll(shuffled, 1):
            self.assertLess(abs(numpy.corrcoef(shuffled, other)[0, 1]), 0.12)

    def test_the_keyed_shuffle_keeps_shards_local_and_few(self):
        order = keyed_order(Numbers("a", [10] * 128), 2, ["node0", "node1"])
        epochs = [by_rank(Schedule(order, epoch)) for epoch in (0, 1)]
        self.assertNotEqual(*epochs)
        for rank, samples in enumerate(epochs[0]):
            self.assertEqual({sample // 10 % 2 for sample in samples}, {rank})
            self.assertEqual(len({sample // 10 for sample in samples[:160]}), 16)

    def test_huge_datasets_need_little_memory(self):
        for sizes in [10**10], [10**6] * 1000:
            tracemalloc.start()
            order = keyed_order(Numbers("a", sizes), 3)
            state = Schedule(order, 0).state(10**8, "a")
            schedule, start = resume(state, dataclasses.replace(order, world_size=2), lambda: "a")
            batch = set(itertools.islice(schedule.samples(1, start), 256))
            peak = tracemalloc.get_traced_memory()[1]
            tracemalloc.stop()
            self.assertEqual(len(batch), 256)
            self.assertLess(peak, 20 << 20)

    def test_a_mix_keeps_its_weights_on_each_rank_throughout(self):
        sources = [Numbers("large", [100] * 20), Numbers("small", [30, 40]), Numbers("unused", []), Numbers("c", [500])]
        mix = MixedDataset(sources, [0.5, 0.3, 0, 0.2], samples=1200, seed=self.rng.randrange(100))
        ranks = [[mix[index] for index in each] for each in by_rank(Schedule(keyed_order(mix, 3), 0))]
        for samples, start in itertools.product(ranks, range(0, 400, 20)):
            names = collections.Counter(name for name, _ in samples[start : start + 20])
            for name, share in ("large", 10), ("small", 6), ("c", 4):
                self.assertLessEqual(abs(names[name] - share), 1)
        counts = collections.Counter(itertools.chain(*ranks))
        for name, repeats, different in ("large", {1}, 600), ("small", {5, 6}, 70), ("c", {1}, 240):
            own = [count for (source, _), count in counts.items() if source == name]
            self.assertEqual((set(own), len(own)), (repeats, different))
        self.assertEqual(len({index // 100 for name, index in counts if name == "large"}), 20)
        self.assertNotEqual(mix.identity, MixedDataset(sources, mix.weights, samples=1200, seed=-1).identity)
        for weights in [1], [1, 1, 1, 1], [0, 0, 0, 0], [1, -1, 0, 1], [1, float("nan"), 0, 1]:
            self.assertRaises(ValueError, MixedDataset, sources, weights)
        self.assertRaisesRegex(ValueError, "cannot contain a mix", MixedDataset, [mix, sources[0]], [1, 1])


if sys.argv[1:] == ["--write"]:
    print("\n".join(json.dumps(each, separators=(",", ":")) for each in stored_states()))
else:
    unittest.main()
