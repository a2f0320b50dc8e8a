"""Training loops that stop, resume, look into the loader and catch errors. It draws from the installed frameworks."""

import collections
import contextlib
import itertools
import logging
import os
import random
import tempfile
import unittest
import unittest.mock
import warnings
from pathlib import Path

import ranks
import torch

from trainfs.torch import DataLoader, MixedDataset, Sampler

ROUNDS, HAS_FRAMEWORKS = int(os.environ["ROUNDS"]), os.environ["TRAINFS_FORM"] == "full"
SAMPLES, EPOCHS = 120, 3
if HAS_FRAMEWORKS:
    import accelerate
    import lightning
    import torch.distributed.checkpoint as dcp
    from torchdata.stateful_dataloader import StatefulDataLoader
logging.disable(logging.WARNING)


class Numbers:
    keyed_shuffle = True

    def __init__(self, first=0, count=SAMPLES, bad=(), fail=OSError):
        self.first, self.shard_sizes, self.bad, self.fail = first, [count // 4] * 4, bad, fail

    def shard_nodes(self):
        return [[]] * 4

    def __len__(self):
        return sum(self.shard_sizes)

    def __getitem__(self, index):
        if self.first + index in self.bad:
            raise self.fail("cannot decode it")
        return self.first + index


class BadBatch(Exception):
    pass


class Preempted(Exception):
    pass


def collate_unless_7(batch):
    if 7 in batch:
        raise BadBatch(f"lost: {' '.join(map(str, batch))}")
    return torch.tensor(batch)


def numbers(batches, count=None):
    return [number for batch in itertools.islice(batches, count) for number in batch.tolist()]


class Job:
    """Each run() is a new process, which resumes from the last. It stops after `steps` batches."""

    padding = 0

    def __init__(self, rng, directory):
        self.rng, self.path, self.seen = rng, Path(directory, "checkpoint"), collections.defaultdict(list)
        self.dataset = rng.choice([Numbers(), MixedDataset([Numbers(0, 80), Numbers(80, 40)], [2, 1])])
        self.size, self.sets_epoch, self.count = rng.choice([4, 7]), rng.random() < 0.5, 0

    def record(self, batch):
        """With one rank, the number of samples so far shows the epoch."""
        self.seen[self.count // SAMPLES] += batch.tolist()
        self.count += len(batch)

    def loader(self):
        return DataLoader(self.dataset, self.size, num_workers=self.rng.choice([0, 0, 0, 2]))

    def loop(self, steps, batches, set_epoch, save):
        for epoch in range(self.count // SAMPLES, EPOCHS):
            if self.sets_epoch:
                set_epoch(epoch)
            for batch in batches:
                self.record(batch)
                if not (steps := steps - 1):
                    return save()


class OwnLoop(Job):
    """Its ranks run one after the other."""

    state = None

    def run(self, steps):
        rng, count = self.rng, self.rng.randrange(1, 4)
        self.padding += count - 1
        size, seed, states = rng.randrange(2, 9), rng.random(), []
        for rank in range(count):
            sampler, workers = Sampler(self.dataset, rank=rank, world_size=count), rng.choice([0] * 8 + [1, 2])
            options = {"num_workers": workers, "persistent_workers": workers == 1, "collate_fn": collate_unless_7}
            loader = DataLoader(self.dataset, size, sampler=sampler, **options)
            if self.state:
                self.load(loader)
            assert len(loader) == -(-SAMPLES // count // size)
            self.train(loader, steps, random.Random(seed))
            states.append(loader.state_dict())
        # A rank whose last batch has failed would read it again.
        self.state = max(states, key=lambda each: each["consumed"])
        self.save()

    def load(self, loader):
        loader.load_state_dict(self.state)

    def save(self):
        pass

    def train(self, loader, steps, rng):
        first, counts_from_0 = loader.sampler.epoch, rng.random() < 0.3
        for epoch in range(first, EPOCHS):
            loader.set_epoch(epoch - first * counts_from_0)
            assert loader.sampler.epoch == epoch
            if rng.random() < 0.3 and len(loader.sampler.remaining()):
                self.look(loader)
            batches = iter(loader)
            while True:
                looks, begins_again, steps = rng.random() < 0.05, rng.random() < 0.5, steps - 1
                try:
                    self.seen[epoch] += next(batches).tolist()
                except BadBatch as error:
                    lost = [*map(int, str(error).rpartition("lost:")[2].split())]
                    is_read_again = steps == 0 and loader.sampler.num_replicas == 1
                    self.seen[epoch] += [] if is_read_again else lost
                    batches, looks = iter(loader) if begins_again else batches, False
                except StopIteration:
                    steps += 1
                    break
                if looks:
                    self.look(loader)
                if steps == 0:
                    return

    def look(self, loader):
        if 7 not in [self.dataset[index] for index in loader.sampler.remaining()[: loader.batch_size]]:
            next(iter(loader))


class DistributedCheckpoint(OwnLoop):
    def load(self, loader):
        dcp.load({"loader": loader}, checkpoint_id=self.path)

    def save(self):
        dcp.save({"loader": self.state}, checkpoint_id=self.path)


class Fabric(Job):
    def run(self, steps):
        fabric, loader = lightning.fabric.Fabric(accelerator="cpu", devices=1), self.loader()
        wrapped = fabric.setup_dataloaders(loader)
        if self.count:
            fabric.load(self.path, {"loader": loader})
        if self.rng.random() < 0.5:
            next(iter(wrapped))
        self.loop(steps, wrapped, loader.set_epoch, lambda: fabric.save(self.path, {"loader": loader}))


class Accelerate(Job):
    def run(self, steps):
        settings = accelerate.DataLoaderConfiguration(use_stateful_dataloader=True)
        accelerator = accelerate.Accelerator(cpu=True, dataloader_config=settings)
        loader = accelerator.prepare(DataLoader(self.dataset, self.size, num_workers=int(self.size == 7)))
        if self.count:
            accelerator.load_state(str(self.path))
        self.loop(steps, loader, loader.set_epoch, lambda: accelerator.save_state(str(self.path)))


class Torchdata(Job):
    def loader(self):
        return StatefulDataLoader(self.dataset, self.size, sampler=Sampler(self.dataset), num_workers=self.size // 7)

    def run(self, steps):
        loader, self.sets_epoch = self.loader(), True
        if self.count:
            loader.load_state_dict(torch.load(self.path))
        self.loop(steps, loader, loader.sampler.set_epoch, lambda: torch.save(loader.state_dict(), self.path))


class Lightning(Job):
    def run(self, steps):
        job, estimates, left = self, self.rng.random() < 0.7, itertools.count(steps - 1, -1)

        class Module(lightning.LightningModule):
            weight = torch.nn.Parameter(torch.zeros(1))

            def training_step(self, batch):
                job.record(batch)
                return self.weight.sum()

            def on_train_batch_end(self, *_):
                if next(left) == 0:
                    self.trainer.save_checkpoint(job.path)
                    raise Preempted

            def configure_optimizers(self):
                assert not estimates or self.trainer.estimated_stepping_batches == EPOCHS * -(-SAMPLES // job.size)
                return torch.optim.SGD([self.weight], 0.1)

        quiet = dict.fromkeys(("logger", "enable_progress_bar", "enable_model_summary", "enable_checkpointing"), False)
        trainer = lightning.Trainer(max_epochs=EPOCHS, accelerator="cpu", **quiet)
        with contextlib.suppress(Preempted):
            trainer.fit(Module(), self.loader(), ckpt_path=self.path if self.count else None)


class LightningWithTorchdata(Lightning):
    loader = Torchdata.loader


class InWorker(torch.utils.data.IterableDataset):
    def __iter__(self):
        return iter(Sampler(range(SAMPLES)))


def resumed(dataset, epoch, consumed, world_size=1):
    sampler, loader = Sampler(dataset, rank=0, world_size=world_size), DataLoader(dataset, 10)
    sampler.set_epoch(epoch)
    loader.load_state_dict(sampler.state_dict(consumed))
    return loader


def accelerate_rank(rank, count):
    os.environ.update(RANK=str(rank), LOCAL_RANK=str(rank), WORLD_SIZE=str(count), LOCAL_WORLD_SIZE=str(count))
    settings = accelerate.DataLoaderConfiguration(use_stateful_dataloader=True)
    accelerator = accelerate.Accelerator(cpu=True, dataloader_config=settings)

    def prepared(state, weight=2, **options):
        mix = MixedDataset([Numbers(0, 800), Numbers(800, 400)], [weight, 1], samples=SAMPLES)
        loader = accelerator.prepare(DataLoader(mix, 10, sampler=Sampler(mix, **options)))
        loader.load_state_dict(state)
        return loader

    for options in {"window": 16}, {}:
        first = prepared({}, **options)
        numbers(first)
        head, state = numbers(batches := iter(first), 2), dict(first.state_dict())
        if options:  # as release 0.3.0 has saved it
            del state["trainfs_sampler"]
        second, fresh, rest = prepared(state), prepared({}, **options), numbers(batches)
        second.set_epoch(1)
        fresh.set_epoch(1)
        for loader, wanted in (second, rest), (second, numbers(first)), (fresh, head + rest):
            assert (found := numbers(loader)) == wanted, (options, found, wanted)
    unittest.TestCase().assertRaisesRegex(ValueError, "other weights", numbers, prepared(state, weight=1))
    ended = prepared(first.state_dict())
    ended.set_epoch(2)
    assert not numbers(ended)
    torch.distributed.barrier()


def seed_rank(rank, count):
    torch.distributed.init_process_group("gloo", f"file://{os.getcwd()}/seeds", rank=rank, world_size=count)
    for seed, is_wrong in (1, False), (2, False), (rank, True):
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            list(DataLoader(Numbers(), 10, seed=seed))
        assert any("different seeds" in str(each.message) for each in caught) == is_wrong
    with unittest.mock.patch("torch.distributed.distributed_c10d._get_default_store", side_effect=AssertionError):
        assert len(list(torch.utils.data.DataLoader(InWorker(), num_workers=1))) == SAMPLES // count
    torch.distributed.barrier()


class Loops(unittest.TestCase):
    def setUp(self):
        warnings.simplefilter("ignore")

    def test_each_sample_comes_once_in_each_epoch(self):
        others = [DistributedCheckpoint, Fabric, Accelerate, Torchdata, Lightning, LightningWithTorchdata]
        for kind, number in itertools.product([OwnLoop, *others * HAS_FRAMEWORKS], range(ROUNDS)):
            rng = random.Random(f"{os.environ['TRAINFS_SEED']} {kind.__name__} {number}")
            with self.subTest(kind=kind.__name__, round=number), tempfile.TemporaryDirectory(dir=".") as directory:
                job = kind(rng, directory)
                length = -(-SAMPLES // job.size)
                stops = {
                    0,
                    *(rng.choice([rng.randrange(length), 0, 1, -1]) + length * at for at in (1, rng.randrange(3))),
                }
                stops = sorted(stop for stop in stops if stop >= 0)
                for steps in [*(end - start for start, end in itertools.pairwise(stops)), -1]:
                    job.run(steps)
                self.assertEqual(sorted(job.seen), list(range(EPOCHS)), stops)
                for seen in job.seen.values():
                    self.assertEqual(set(seen), set(range(SAMPLES)), stops)
                    self.assertLessEqual(len(seen), SAMPLES + job.padding, stops)
                self.assertEqual(len({tuple(seen[:8]) for seen in job.seen.values()}), EPOCHS, stops)

    def test_it_warns_before_it_repeats_an_order(self):
        plain = torch.utils.data.DataLoader(Numbers(), 10, sampler=Sampler(Numbers()))
        for loader, batches in (DataLoader(Numbers(), 10), None), (DataLoader(Numbers(), 10), 2), (plain, None):
            warnings.filterwarnings("error", "the loader")
            for epoch in 0, 1:
                loader.sampler.set_epoch(epoch)
                next(iter(loader))
                numbers(loader, batches)
            self.assertWarnsRegex(UserWarning, "repeat the order of epoch 1; call set_epoch", numbers, loader, 1)
        validation = DataLoader(Numbers(), 10, shuffle=False)
        self.assertEqual(numbers(validation), numbers(validation))

    def test_a_look_by_one_rank_changes_no_later_state(self):
        mix = MixedDataset([Numbers(0, 800), Numbers(800, 40)], [2, 1], samples=SAMPLES)
        for finishes in False, True:
            looking, other = loaders = [resumed(mix, 3, 10, world_size=2) for _ in range(2)]
            for loader in loaders * finishes:
                list(loader)
            next(iter(looking))
            if finishes:
                self.assertEqual(looking.state_dict(), other.state_dict())
            else:
                self.assertWarnsRegex(UserWarning, "after a mere look", looking.state_dict)
            for loader in loaders:
                loader.set_epoch(4)
            self.assertEqual(looking.state_dict(), other.state_dict())

    def test_loops_that_count_from_0_after_a_resume(self):
        skipping, cutting = resumed(Numbers(), 3, 30), resumed(Numbers(), 1, 30)
        next(iter(skipping))
        for epoch in range(4):
            skipping.set_epoch(epoch)
            cutting.set_epoch(epoch)
            self.assertEqual((len(numbers(cutting, 3)), cutting.sampler.epoch), (30, epoch + 1))
        self.assertEqual((len(numbers(skipping)), skipping.sampler.epoch), (90, 3))

    def test_an_earlier_iterator_or_error_leaves_no_trace(self):
        loader = DataLoader(dataset := Numbers(), 10, shuffle=False)
        numbers(warm_up := iter(loader), 3)
        loader.set_epoch(0)
        self.assertEqual([loader.state_dict()["consumed"] for _ in loader], list(range(10, SAMPLES + 1, 10)))
        warm_up.close()
        dataset.bad = {25}
        self.assertRaises(OSError, list, loader)
        self.assertEqual([numbers(loader, 2)[0] for _ in range(2)], [30, 0])

    def test_a_running_loop_follows_a_loaded_state(self):
        batches = iter(loader := DataLoader(Numbers(), 10))
        head, state, _ = numbers(batches, 2), loader.state_dict(), numbers(batches, 3)
        loader.load_state_dict(state)
        self.assertEqual(sorted(head + numbers(batches)), list(range(SAMPLES)))

    def test_a_sorted_subset_keeps_its_row_groups(self):
        dataset = Numbers(count=4000)
        dataset.whole_shards, dataset.total_bytes = True, 4 << 30
        for indices in range(0, 4000, 2), list(range(1, 3000, 2)):
            with self.assertWarnsRegex(UserWarning, "only about 1 row groups"):
                loader = DataLoader(torch.utils.data.Subset(dataset, indices), 500)
            self.assertEqual({len(set((batch // 1000).tolist())) for batch in loader}, {1})
            self.assertEqual(sorted(numbers(loader)), list(indices))

    if HAS_FRAMEWORKS:

        def test_accelerate_resumes_a_mix_on_two_ranks(self):
            ranks.run(accelerate_rank, 2)

    def test_a_subclass_of_a_mix_gets_only_indices_below_its_length(self):
        class Indices(MixedDataset):
            def __getitem__(self, index):
                return index

        with self.assertWarnsRegex(UserWarning, "Indices reads samples in its own way"):
            loader = DataLoader(Indices([Numbers(), Numbers()], [1, 1], samples=40), 10)
        self.assertEqual(sorted(numbers(loader)), list(range(40)))

    def test_ranks_with_different_seeds_get_a_warning(self):
        ranks.run(seed_rank, 2)

    def test_bad_samples_are_skipped_up_to_a_limit(self):
        dataset = Numbers(bad={3, 50, 51})
        for size, workers in (1, 0), (10, 1):
            loader = DataLoader(dataset, size, num_workers=workers, max_bad_samples=3)
            for epoch in 0, 1:
                loader.set_epoch(epoch)
                with self.assertWarnsRegex(UserWarning, "skipped sample 50: OSError: cannot decode it"):
                    self.assertEqual(sorted([*numbers(loader), *dataset.bad]), list(range(SAMPLES)))
                self.assertEqual(len(loader.skipped), 3)
        self.assertRaisesRegex(RuntimeError, "max_bad_samples=2", list, DataLoader(dataset, max_bad_samples=2))
        for rank in 0, 1:
            loader = DataLoader(dataset, sampler=Sampler(dataset, rank=rank, world_size=2), max_bad_samples=3)
            self.assertEqual(len(list(loader)), SAMPLES // 2)

    def test_stop_iteration_in_the_dataset_is_an_error(self):
        for workers in 0, 1:
            loader = DataLoader(Numbers(bad={3}, fail=StopIteration), 10, num_workers=workers)
            self.assertRaisesRegex(RuntimeError, "StopIteration", list, loader)

    def test_a_dead_worker_loses_no_batch(self):
        def die_once(batch):
            if 7 in batch and not os.path.exists("died"):
                Path("died").touch()
                os._exit(0)  # Otherwise PyTorch's handler of SIGCHLD raises an error at any place.
            return batch

        batches, seen = iter(DataLoader(Numbers(), 10, num_workers=2, collate_fn=die_once)), []
        with self.assertRaisesRegex(RuntimeError, "exited unexpectedly"):
            seen.extend(itertools.chain.from_iterable(batches))
        self.assertEqual(sorted(itertools.chain(seen, *batches)), list(range(SAMPLES)))


if __name__ == "__main__":
    unittest.main()
