"""Properties of the sampler's orders. `sample_orders.py --write` prints the stored states of version 3."""

import collections
import copy
import dataclasses
import hashlib
import itertools
import json
import math
import os
import random
import sys
import tracemalloc
import unittest
import warnings
from pathlib import Path
from unittest import mock

import numpy

from trainfs._keyed import permute
from trainfs._mixing import MixedDataset, sources_of
from trainfs._ordering import Blocks, Order
from trainfs._schedule import Schedule, resume

# With given ranks, the sampler needs only its base class from PyTorch.
torch = mock.Mock(**{"utils.data.DistributedSampler": object, "distributed.is_available.return_value": False})
with mock.patch.dict(sys.modules, {f"torch{name}": torch for name in ("", ".distributed", ".utils", ".utils.data")}):
    from trainfs._sampler import Sampler

ROUNDS = int(os.environ.get("ROUNDS", 25))
STORED = Path(__file__).parents[2] / "samples/loader"


class Numbers:
    """A dataset of shards, whose samples are its name and their index."""

    def __init__(self, name, shard_sizes, sample_bytes=1024, **traits):
        self.identity, self.shard_sizes, self.total_bytes = name, shard_sizes, sum(shard_sizes) * sample_bytes
        vars(self).update(traits)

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
    if rng.random() < 0.5:
        layout = [sizes, homes, None, None, Blocks(rng.randrange(20), rng.randrange(6), rng.randrange(1, 4))]
    shuffle, drop_last, sticky = rng.random() < 0.8, rng.random() < 0.3, rng.random() < 0.3
    return with_ranks(rng, Order(sum(sizes), 1, rng.randrange(-5, 1 << 70), shuffle, drop_last, 2, sticky, *layout))


def by_rank(schedule, start=0):
    return [list(schedule.samples(rank, start)) for rank in range(schedule.world_size)]


def samplers(dataset, ranks, state=None, **options):
    created = [Sampler(dataset, rank=rank, world_size=ranks, **options) for rank in range(ranks)]
    for each in created if state else ():
        each.load_state_dict(json.loads(json.dumps(state)))
    return created


def digest_of_two_epochs(ranks):
    orders = [list(each) for each in ranks]
    for each in ranks:
        each.set_epoch(each.epoch + 1)
    return hashlib.sha256(repr([orders, [list(each) for each in ranks]]).encode()).hexdigest()[:16]


def stored_jobs():
    """The dataset and the options of each line of states3.jsonl."""
    shards, groups = Numbers("a", [9000, 0, 7001, 12000]), Numbers("b", [70] * 30, whole_shards=True)
    mix = MixedDataset([shards, groups, Numbers("c", [7])], [5, 3, 1], samples=9001)
    sizes = {"window_bytes": 4 << 20}, {"window_bytes": math.inf}, {"sticky": True}, {"window": 2}
    return [*((shards, each) for each in sizes), (groups, {"window_bytes": 1 << 18}), (mix, {})]


def stored_states():
    for dataset, options in stored_jobs():
        first = samplers(dataset, 2, nodes=["node0", "other"], **options)[0]
        first.set_epoch(3)
        state = samplers(dataset, 3, first.state_dict(100), **options)[0].state_dict(150)
        yield {"state": state, "digest": digest_of_two_epochs(samplers(dataset, 3, state, **options))}


def keys_of(state):
    """As torch.distributed.checkpoint sees them."""
    if isinstance(state, dict):
        return {key: keys_of(value) for key, value in state.items()}
    return [*filter(None, map(keys_of, state))] or None if isinstance(state, list) else None


class Seeded(unittest.TestCase):
    def setUp(self):
        self.rng = random.Random(int(os.environ["TRAINFS_SEED"]))
        warnings.filterwarnings("ignore", "the loader is about to repeat")


class Orders(Seeded):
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
            keyed, state, seen, slack = self.rng.choice([None, False, True]), None, [], 0
            for is_last in False, False, False, True:
                ranks, share, ahead = self.rng.randrange(1, 5), self.rng.random(), self.rng.choice([0, 3, 200])
                for rank in range(ranks):
                    sampler = Sampler(dataset, rank=rank, world_size=ranks, keyed=keyed)
                    if state:
                        sampler.load_state_dict(state)
                    start, steps = sampler.start, int((is_last or share) * len(sampler.remaining()))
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
        self.assertRaisesRegex(ValueError, "newer trainfs", resume, {**state, "version": 4}, order, lambda: "a")
        for broken in {}, {**state, "consumed": -1}, {**state, "consumed": "1"}, {**state, "resizes": [{}]}:
            self.assertRaisesRegex(ValueError, "not a state", resume, broken, order, lambda: "a")

    def test_stored_states_give_the_stored_samples(self):
        for stored in map(json.loads, (STORED / "states2.jsonl").read_text().splitlines()):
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


class DefaultOrder(Seeded):
    def test_stored_states_give_the_stored_samples(self):
        lines = (STORED / "states3.jsonl").read_text().splitlines()
        for stored, (dataset, options) in zip(map(json.loads, lines), stored_jobs(), strict=True):
            ranks = samplers(dataset, 3, stored["state"], **options)
            self.assertEqual(digest_of_two_epochs(ranks), stored["digest"], options)
            for new in options, {}, {"window": 16}:
                self.assertEqual(keys_of(samplers(dataset, 1, **new)[0].state_dict()), keys_of(stored["state"]))

    def test_an_argument_or_a_state_gives_the_order_of_release_0_3(self):
        plain, keyed = Numbers("a", [30] * 80), Numbers("b", [30] * 80, keyed_shuffle=True)
        digests = {
            plain: "a1d94268493c513b",
            keyed: "ab7beb28885f3871",
            MixedDataset([plain, keyed], [1, 4]): "0ffafbfb82d0d571",
        }
        for dataset, digest in digests.items():
            ranks = samplers(dataset, 2, window=16, nodes=["node0", "node1"])
            state = ranks[0].state_dict()
            self.assertLess(state["version"], 3)
            self.assertEqual(digest_of_two_epochs(ranks), digest)
            self.assertEqual(digest_of_two_epochs(samplers(dataset, 2, state, nodes=["node0", "node1"])), digest)

    def test_batches_have_as_many_classes_as_with_a_uniform_shuffle(self):
        for (rows, sample_bytes, least), ranks in itertools.product([(2000, 20, 0.95), (2000, 54_000, 0.9)], (1, 4)):
            dataset = Numbers("a", [rows] * 100, sample_bytes)
            classes = samplers(dataset, ranks, seed=self.rng.getrandbits(32))[-1].remaining() // rows
            for size in 32, 256:
                uniform, ratios = 100 * (1 - 0.99**size), []
                for tenth in numpy.array_split(classes, 10):
                    counts = [len(set(tenth[at : at + size].tolist())) for at in range(0, len(tenth) - size, size)]
                    ratios.append(numpy.mean(counts) / uniform)
                print(f"{dataset.total_bytes:,} bytes, {ranks} ranks, batches of {size}: {min(ratios):.3f}")
                self.assertGreater(min(ratios), least)

    def test_windows_have_exactly_the_samples_that_come_and_few_shards(self):
        for traits in {}, {"whole_shards": True}, {"shards_at_once": 4}:
            dataset = Numbers("a", [self.rng.randrange(900, 1100) for _ in range(40)], **traits)
            sampler = samplers(dataset, 2, window_bytes=3 << 20, drop_last=True)[1]
            order, position = list(sampler), 0
            while position < len(order):
                (window,) = sampler._schedule.plan.windows_at(1, position)
                samples = [sample for span in window.spans() for sample in range(*span)]
                self.assertEqual(sorted(samples), sorted(order[position : position + len(samples)]))
                self.assertTrue(2048 < len(samples) <= 3072)
                shards = len(set(numpy.cumsum(dataset.shard_sizes).searchsorted(samples, "right")))
                self.assertIn(shards, range(11) if traits else [40])
                position += len(samples)

    def test_only_locality_makes_the_order_depend_on_the_nodes(self):
        dataset, nodes = Numbers("a", [100] * 8), ["node0", "node1", "node1", "node0"]
        for wrapped in dataset, MixedDataset([dataset], [1], samples=8000):
            homes = [{wrapped[index][1] // 100 % 2 for index in each} for each in samplers(wrapped, 4, nodes=nodes)]
            self.assertEqual(homes, [{0}, {1}, {1}, {0}])
            without = samplers(wrapped, 4, nodes=nodes, locality=False)
            self.assertEqual([*map(list, without)], [*map(list, samplers(wrapped, 4))])

    def test_a_sticky_rank_keeps_its_samples(self):
        for window_bytes in 1 << 16, math.inf:
            sampler = samplers(Numbers("a", [100] * 7), 3, sticky=True, window_bytes=window_bytes)[1]
            first = list(sampler)
            sampler.set_epoch(1)
            self.assertEqual((set(first), first == list(sampler)), (set(sampler), False))

    def test_a_huge_mix_on_many_ranks_needs_little_memory(self):
        mix = MixedDataset([Numbers("a", [10**7] * 2000), Numbers("b", [50])], [99, 1], samples=10**12)
        tracemalloc.start()
        state = Sampler(mix, rank=0, world_size=200).state_dict(10**8 + 7)
        sampler = Sampler(mix, rank=77, world_size=8000)
        sampler.load_state_dict(state)
        self.assertGreater(len(set(itertools.islice(sampler, 256))), 250)
        self.assertLess(tracemalloc.get_traced_memory()[1], 30 << 20)
        tracemalloc.stop()

    def test_a_mix_reads_each_dataset_through_whatever_changes(self):
        rng = self.rng
        for _ in range(ROUNDS // 5):
            sources = [Numbers(name, [rng.randrange(1, rng.choice([4, 300])) for _ in range(3)]) for name in "abc"]
            seen, state, mix, options = collections.Counter(), None, None, {"window_bytes": 1 << 16}
            for is_last in [False] * 6 + [True]:
                if mix is None or rng.random() < 0.5 or is_last:
                    weights = [1, 1, 1] if is_last else [1, rng.randrange(3), rng.random()]
                    mix = MixedDataset(rng.sample(sources, 3), weights, samples=rng.randrange(8, 1500) + 2000 * is_last)
                count = rng.randrange(1, 6)
                ranks = samplers(mix, count, state, nodes=rng.choices(["node0", "node1"], k=count), **options)
                if not len(ranks[0].remaining()):
                    for each in ranks:
                        each.set_epoch(each.epoch + 1)
                rest = [each.remaining().tolist() for each in ranks]
                steps = len(rest[0]) if is_last or rng.random() < 0.3 else rng.randrange(len(rest[0]))
                for rank, (each, indices) in enumerate(zip(ranks, rest, strict=True)):
                    unpadded = each._schedule.first + each._schedule.plan.own_count(rank) - each.start
                    seen.update(mix[index] for index in indices[: min(steps, unpadded)])
                state = copy.deepcopy(ranks[0]).state_dict(ranks[0].start + steps)
                again = samplers(mix, count, state, **options)
                self.assertEqual([each.remaining().tolist() for each in again], [each[steps:] for each in rest])
            for source in sources:
                counts = [seen[sample] for sample in source]
                self.assertLessEqual(max(counts) - min(counts), 1, state)

    def test_a_mix_has_its_counts_in_each_epoch_and_its_weights_on_each_rank(self):
        mix = MixedDataset([Numbers("a", [700, 800]), Numbers("b", [31])], [0.7501, 0.2499], samples=1203)
        ranks, seen = samplers(mix, 3), collections.Counter()
        for epoch in range(3):
            for each in ranks:
                each.set_epoch(epoch)
                samples = [mix[index] for index in each]
                seen.update(samples)
                for at in range(0, 400, 20):
                    self.assertAlmostEqual(sum(name == "b" for name, _ in samples[at : at + 20]), 5, delta=1)
            counts = [seen[sample] for sample in mix.datasets[0]]
            self.assertEqual((sum(counts), max(counts) - min(counts)), ((epoch + 1) * mix.counts[0], 1))
        other = MixedDataset(mix.datasets[:1], [1])
        self.assertRaisesRegex(ValueError, "the weight 0", samplers, other, 3, ranks[0].state_dict(5))


if sys.argv[1:] == ["--write"]:
    print("\n".join(json.dumps(each, separators=(",", ":")) for each in stored_states()))
else:
    unittest.main()
