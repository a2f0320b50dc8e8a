"""Trains a small language model on JSONL rows such as {"id": 7, "text": "..."}. It resumes on any number of ranks.

tfs index CORPUS && torchrun --nproc-per-node 4 train_language_model.py CORPUS CHECKPOINT
"""

import os
import sys
from typing import Any

import torch
from transformers import GPT2Config, GPT2LMHeadModel

from trainfs.torch import DataLoader, JsonlDataset

corpus, checkpoint = sys.argv[1:]
LENGTH, PAD = 64, 256  # a token is a byte


def tokenize(row: dict[str, Any]) -> tuple[int, torch.Tensor]:
    tokens = list(row["text"].encode()[:LENGTH])
    return row["id"], torch.tensor(tokens + [PAD] * (LENGTH - len(tokens)))


def save(step: int) -> None:
    state = {"model": model.state_dict(), "optimizer": optimizer.state_dict(), "loader": loader.state_dict()}
    with open(checkpoint + ".new", "wb") as file:
        torch.save({**state, "step": step}, file)
        file.flush()
        os.fsync(file.fileno())
    os.replace(checkpoint + ".new", checkpoint)


torch.distributed.init_process_group("gloo")
config = GPT2Config(vocab_size=PAD + 1, n_embd=64, n_layer=2, n_head=2, bos_token_id=PAD, eos_token_id=PAD)
model = torch.nn.parallel.DistributedDataParallel(GPT2LMHeadModel(config))
optimizer = torch.optim.AdamW(model.parameters(), lr=1e-3)
loader = DataLoader(JsonlDataset(corpus, transform=tokenize), batch_size=4, num_workers=1, seed=1)
step = 0
if os.path.exists(checkpoint):
    saved = torch.load(checkpoint)
    model.load_state_dict(saved["model"])
    optimizer.load_state_dict(saved["optimizer"])
    loader.load_state_dict(saved["loader"])
    step = saved["step"]
for ids, tokens in loader:
    loss = model(tokens, attention_mask=tokens != PAD, labels=tokens.masked_fill(tokens == PAD, -100)).loss
    loss.backward()
    optimizer.step()
    optimizer.zero_grad()
    step += 1
    print(f"step {step} loss {loss.item():.3f} rows {ids.tolist()}\n", end="", flush=True)
    if step % 10 == 0 and torch.distributed.get_rank() == 0:
        save(step)
if torch.distributed.get_rank() == 0:
    save(step)
torch.distributed.destroy_process_group()
