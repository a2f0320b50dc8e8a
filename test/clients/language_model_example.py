"""language_model_example.py DIRECTORY: runs docs/examples/train_language_model.py there, kills it, and resumes it."""

import json
import os
import re
import runpy
import subprocess
import sys
from pathlib import Path

import ranks
import torch
import torch._dynamo  # the optimizer imports it, which takes seconds on each rank
from transformers import GPT2LMHeadModel  # noqa: F401 (imported once for all ranks)

EXAMPLE = Path(__file__).parents[2] / "docs/examples/train_language_model.py"
CORPUS, CHECKPOINT = Path(sys.argv[1], "corpus"), Path(sys.argv[1], "checkpoint.pt")
FILES, ROWS = 4, 720  # the rows divide evenly among the ranks, so there is no padding
KILLED_AT = 14  # a step between two checkpoints
torch.cuda.is_current_stream_capturing = lambda: False  # it crashes with the library of without_cuda.sh


def run_rank(rank, count, output):
    os.environ.update(RANK=str(rank), LOCAL_RANK=str(rank), WORLD_SIZE=str(count))
    os.setpgid(0, 0)
    os.dup2(output, 1)
    sys.argv[1:] = str(CORPUS), str(CHECKPOINT)
    runpy.run_path(str(EXAMPLE), run_name="__main__")


def train(count, killed_at=None):
    """Returns the step, the loss and the rows of each batch."""
    reader, writer = os.pipe()
    processes, batches = ranks.start(run_rank, count, writer), []
    os.close(writer)
    with open(reader) as lines:
        for line in lines:
            if match := re.search(r"step (\d+) loss (\S+) rows (.*)", line):
                batches.append((int(match[1]), float(match[2]), json.loads(match[3])))
                if batches[-1][0] == killed_at:
                    killed_at = None
                    for process in processes:
                        os.killpg(process.pid, 9)  # with its loader's worker
    for process in processes:
        process.join()
    return batches, {process.exitcode for process in processes}


assert len(EXAMPLE.read_text().splitlines()) < 60
CORPUS.mkdir()
for number in range(FILES):
    rows = ({"id": row, "text": f"Row {row} is {'odd' if row % 2 else 'even'}."} for row in range(number, ROWS, FILES))
    (CORPUS / f"{number}.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
subprocess.run(["tfs", "index", CORPUS], check=True)

before, statuses = train(3, KILLED_AT)
assert statuses <= {-9, 1} and before[-1][0] >= 10, (statuses, before)  # a rank may fail when it loses the others
saved = torch.load(CHECKPOINT)["step"]
assert 10 <= saved < ROWS // (3 * 4), saved
after, statuses = train(2)
assert statuses == {0}, statuses
trained = [row for step, _, rows in before if step <= saved for row in rows]
rest = [row for _, _, rows in after for row in rows]
assert sorted(trained + rest) == list(range(ROWS)), (trained, rest)
assert after[0][0] == saved + 1 and after[-1][1] < after[0][1] < before[0][1], (before[0], after[0], after[-1])
print(f"{len(trained)} rows on 3 ranks, the other {len(rest)} on 2; loss {before[0][1]} to {after[-1][1]}")
