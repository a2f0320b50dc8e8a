"""pytorch_frameworks.py DIRECTORY [JOB...]: each job of JOBS stops in its second epoch, and new processes resume it."""

import collections
import functools
import json
import logging
import os
import subprocess
import sys
import unittest
import warnings
from pathlib import Path

os.environ.update(DS_ACCELERATOR="cpu", ACCELERATE_USE_CPU="true")
import accelerate
import deepspeed
import lightning
import own_loop
import ranks
import torch
import torch._dynamo  # the optimizers import it, which takes seconds on each rank
from own_loop import BATCH, EPOCHS, SAMPLES, STEPS, STOP, Job
from torchdata.stateful_dataloader import StatefulDataLoader
from transformers import Trainer, TrainerCallback, TrainingArguments

from trainfs.torch import DataLoader, Sampler

TOP = Path(sys.argv[1])
deepspeed.ops.__compatible_ops__["deepspeed_shm_comm"] = False  # compiling it takes minutes
warnings.simplefilter("ignore")
logging.disable(logging.WARNING)
refused = unittest.TestCase().assertRaisesRegex


def own(job, workers=0, resumed_batch=BATCH):
    return DataLoader(job.dataset, resumed_batch if job.is_resumed else BATCH, num_workers=workers, seed=3)


def plain(job):
    return torch.utils.data.DataLoader(job.dataset, BATCH, sampler=Sampler(job.dataset), num_workers=1)


def stateful(job, workers=0):
    return StatefulDataLoader(job.dataset, BATCH, sampler=Sampler(job.dataset), num_workers=workers)


stateful_workers = functools.partial(stateful, workers=2)
larger = functools.partial(own, resumed_batch=2 * BATCH)


class Module(lightning.LightningModule):
    def __init__(self, job):
        super().__init__()
        self.job, self.weight, self.stops = job, torch.nn.Parameter(torch.zeros(1)), False

    def training_step(self, batch, _):
        self.stops = self.job.record(self.current_epoch, batch)
        return self.weight.sum()

    def on_train_batch_end(self, *_):
        if self.stops:
            self.trainer.save_checkpoint(self.job.checkpoint)
            self.trainer.should_stop = True

    def predict_step(self, batch):
        return batch["number"].tolist()

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.1)


def lightning_trainer(job, epochs=EPOCHS):
    quiet = {"logger": False, "enable_progress_bar": False, "enable_model_summary": False}
    devices = int(os.environ["WORLD_SIZE"])
    options = {"accelerator": "cpu", "devices": devices, "strategy": "ddp", "enable_checkpointing": False}
    return lightning.Trainer(max_epochs=epochs, default_root_dir=job.directory, **options, **quiet)


def with_lightning(make_loader, job):
    """The loader exists before the process group."""
    trainer = lightning_trainer(job)
    trainer.fit(Module(job), make_loader(job), ckpt_path=job.checkpoint if job.is_resumed else None)
    predicted = trainer.predict(Module(job), DataLoader(job.dataset, BATCH, shuffle=False, seed=1))
    assert sum(map(len, predicted)) == -(-SAMPLES // trainer.world_size)


def with_lightning_between_epochs(make_loader, job):
    trainer = lightning_trainer(job, 1 + job.is_resumed)
    trainer.fit(Module(job), make_loader(job), ckpt_path=job.checkpoint if job.is_resumed else None)
    trainer.save_checkpoint(job.checkpoint)


def with_accelerate_unprepared(job):
    accelerator, loader = accelerate.Accelerator(), own(job)
    accelerator.register_for_checkpointing(loader)
    if job.is_resumed:
        accelerator.load_state(str(job.checkpoint))
    for epoch in range(loader.sampler.epoch, EPOCHS):
        loader.set_epoch(epoch)
        for batch in loader:
            if job.record(epoch, batch):
                accelerator.save_state(str(job.checkpoint))
                return


def with_accelerate(make_loader, job):
    accelerator = accelerate.Accelerator()
    original = make_loader(job)
    loader = accelerator.prepare(original)
    assert len(loader) == STEPS
    divided = Sampler(job.dataset, rank=job.rank, world_size=2)
    with refused(ValueError, "without rank and world_size"):
        next(iter(accelerator.prepare(DataLoader(job.dataset, sampler=divided))))
    first, skipped = divmod(STOP, STEPS) if job.is_resumed else (0, 0)
    for epoch in range(first, EPOCHS):
        loader.set_epoch(epoch)
        for batch in accelerator.skip_first_batches(loader, skipped) if skipped and epoch == first else loader:
            if job.record(epoch, batch):
                if isinstance(original, DataLoader):
                    refused(RuntimeError, "skip_first_batches", original.state_dict)
                return


class Model(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.weight = torch.nn.Parameter(torch.zeros(8))

    def forward(self, number):
        return {"loss": self.weight.sum() * number.sum()}


def with_trainer(has_sampler, job):
    class Recording(Trainer):
        def training_step(self, model, inputs, *arguments):
            stopping.stops = job.record(self.state.global_step // STEPS, inputs)
            return super().training_step(model, inputs, *arguments)

        def get_train_dataloader(self):
            return self.accelerator.prepare(own(job)) if has_sampler else super().get_train_dataloader()

    class Stopping(TrainerCallback):
        def on_step_end(self, args, state, control, **_):
            control.should_save = control.should_training_stop = self.stops

    stopping = Stopping()
    options = {"num_train_epochs": EPOCHS, "per_device_train_batch_size": BATCH, "save_strategy": "no"}
    arguments = TrainingArguments(str(job.checkpoint), use_cpu=True, disable_tqdm=True, report_to="none", **options)
    trainer = Recording(Model(), arguments, train_dataset=job.dataset, callbacks=[stopping])
    trainer.train(resume_from_checkpoint=job.is_resumed)


def with_deepspeed(job):
    deepspeed.init_distributed("gloo", auto_mpi_discovery=False)
    model, config = Model(), {"train_batch_size": 2 * BATCH}
    engine, _, default, _ = deepspeed.initialize(model=model, training_data=job.dataset, config=config)
    assert sum(len(batch["number"]) for batch in default) == -(-SAMPLES // 2)
    sampler = Sampler(job.dataset)
    loader = engine.deepspeed_io(job.dataset, data_sampler=sampler)
    job.loop(loader, sampler, lambda: sampler.state_dict((STOP - STEPS) * BATCH))


def with_torchdata(workers, job):
    torch.distributed.init_process_group("gloo")
    loader = stateful(job, workers)
    job.loop(loader, loader.sampler, loader.state_dict)


def with_torchdata_between_epochs(job):
    torch.distributed.init_process_group("gloo")
    loader, saved = stateful(job), job.directory / f"state{job.rank}"
    if job.is_resumed:
        loader.load_state_dict(torch.load(saved))
    loader.sampler.set_epoch(int(job.is_resumed))
    for batch in loader:
        job.record(int(job.is_resumed), batch)
    torch.save(loader.state_dict(), saved)


def run_rank(rank, count, function, directory, is_resumed):
    os.environ.update(RANK=str(rank), LOCAL_RANK=str(rank), WORLD_SIZE=str(count), LOCAL_WORLD_SIZE=str(count))
    function(Job(directory, is_resumed))
    torch.distributed.barrier()


def forked(function, *arguments):
    return lambda count, *job: ranks.run(run_rank, count, functools.partial(function, *arguments), *job)


def torchrun(count, directory, is_resumed):
    launcher = [sys.executable, "-m", "torch.distributed.run", "--master-addr=127.0.0.1", f"--nproc-per-node={count}"]
    subprocess.run([*launcher, own_loop.__file__, directory, str(is_resumed)], check=True)


# The job, the number of ranks that resume it, and the repeated samples in each epoch. The Sampler fills up the ranks,
# and Accelerate fills up their last batches.
JOBS = {
    "torchrun": (torchrun, 2, [1, 1]),
    "lightning": (forked(with_lightning, functools.partial(own, workers=2)), 2, [1, 1]),
    "lightning-fewer-ranks": (forked(with_lightning, own), 1, [1, 0]),
    "lightning-smaller-batches": (forked(with_lightning, functools.partial(own, resumed_batch=BATCH - 1)), 2, [1, 1]),
    "lightning-larger-batches-between-epochs": (forked(with_lightning_between_epochs, larger), 2, [1, 1]),
    "lightning-torchdata": (forked(with_lightning, stateful), 2, [1, 1]),
    "lightning-between-epochs": (forked(with_lightning_between_epochs, own), 3, [1, 1]),
    "lightning-plain-loader": (forked(with_lightning_between_epochs, plain), 2, [1, 1]),
    "lightning-torchdata-between-epochs": (forked(with_lightning_between_epochs, stateful_workers), 2, [1, 1]),
    "accelerate": (forked(with_accelerate, own), 2, [3, 3]),
    "accelerate-unprepared": (forked(with_accelerate_unprepared), 3, [1, 2]),
    "accelerate-plain-loader": (forked(with_accelerate, plain), 2, [3, 3]),
    "trainer": (forked(with_trainer, False), 2, [3, 3]),
    "trainer-own-loader": (forked(with_trainer, True), 2, [3, 3]),
    "deepspeed": (forked(with_deepspeed), 2, [1, 1]),
    "torchdata": (forked(with_torchdata, 0), 2, [1, 1]),
    "torchdata-between-epochs": (forked(with_torchdata_between_epochs), 2, [1, 1]),
    "torchdata-more-ranks": (forked(with_torchdata, 2), 3, [1, 2]),
}


def check(name, run, resumed_ranks, padding):
    directory = TOP / name
    directory.mkdir()
    run(2, directory, False)
    run(resumed_ranks, directory, True)
    epochs = collections.defaultdict(list)
    for log in sorted(directory.glob("rank*.jsonl")):
        for epoch, numbers in map(json.loads, log.read_text().splitlines()):
            epochs[epoch] += numbers
    counts = [(len(set(epochs[epoch])), len(epochs[epoch])) for epoch in sorted(epochs)]
    assert counts == [(SAMPLES, SAMPLES + each) for each in padding], f"different and all samples by epoch: {counts}"
    assert epochs[0][: 2 * BATCH] != epochs[1][: 2 * BATCH], "both epochs have the same order"


def check_lightning_refuses(make_loader, resumed_ranks, advice):
    def resume(job):
        with refused(ValueError, advice):
            with_lightning(make_loader, job)

    (directory := TOP / advice).mkdir()
    forked(with_lightning, make_loader)(2, directory, False)
    forked(resume)(resumed_ranks, directory, True)


(TOP / "raw").mkdir()
for number in range(SAMPLES):
    (TOP / f"raw/{number:03}.txt").write_text(f"{number:<5000}")
subprocess.run(["tfs", "pack", "-q", "-s", "66K", TOP / "raw", TOP / "packed"], check=True)
checks = {name: functools.partial(check, name, *row) for name, row in JOBS.items()}
checks["lightning-more-ranks"] = functools.partial(check_lightning_refuses, own, 3, "as many ranks as before or fewer")
checks["lightning-larger-batches"] = functools.partial(check_lightning_refuses, larger, 2, "the same batch size")
failed = []
for name in sys.argv[2:] or checks:
    try:
        checks[name]()
        print(f"passed: {name}", flush=True)
    except (AssertionError, subprocess.CalledProcessError) as error:
        print(f"FAILED: {name}: {error}", flush=True)
        failed.append(name)
sys.exit(f"failed: {failed}" if failed else 0)
