"""Runs a cluster whose servers have a network namespace each, writes samples of 100 KiB to it, and measures:

  access    read_many and packed shards against a mount, in alternation
  training  an emulated training job, first on loose files, and then with each remedy added
  peers     shuffled texts of 1 KiB and images of 100 KiB, against webdataset, litdata and mosaicml-streaming
  parquet   shuffled Parquet rows of 1 KiB, against Hugging Face datasets in streaming mode and litdata

`peers` needs xxhash, and `parquet` needs pyarrow. Both measure the libraries that are installed.
$PYTHON names the Python that has them.

Run it as root on an idle machine. It needs 7 GB of space, and about six minutes.
docs/contributors/benchmarks.md has the method.
"""

import argparse
import tempfile
import warnings

import access
import parquet
import peers
import training
from testbed import Testbed

parser = argparse.ArgumentParser("bench-datasets", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
parser.add_argument("case", choices=["access", "training", "peers", "parquet"])
parser.add_argument("--samples", type=int, default=20480, metavar="N", help="number of samples (default: 20480)")
parser.add_argument("--turns", type=int, default=5, metavar="N", help="runs of each row (default: 5)")
parser.add_argument("--quick", action="store_true", help="for `peers` and `parquet`: one run with fewer samples")
parser.add_argument(
    "--step-ms",
    type=float,
    default=0,
    metavar="N",
    help="for `training`: the duration of a step (default: loose files wait 40%%)",
)
parser.add_argument("--dir", default="/var/tmp", help="where the cluster's data goes (default: /var/tmp)")
arguments = parser.parse_args()
if arguments.samples < 1024 or arguments.turns < 1:
    parser.error("--samples must be at least 1024, and --turns at least 1")

warnings.filterwarnings("ignore", "This DataLoader will create")  # more workers than CPUs
with tempfile.TemporaryDirectory(prefix="trainfs-datasets-", dir=arguments.dir) as work, Testbed(work) as testbed:
    if arguments.case in ("access", "training"):
        testbed.write_samples(arguments.samples)
    if arguments.case == "peers":
        peers.run(testbed, arguments.turns, arguments.quick)
    elif arguments.case == "parquet":
        parquet.run(testbed, arguments.turns, arguments.quick)
    elif arguments.case == "access":
        access.run(testbed, arguments.turns)
    else:
        training.run(testbed, arguments.step_ms / 1000)
