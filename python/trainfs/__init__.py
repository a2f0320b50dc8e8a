"""Access to a trainfs file system without a mount. See docs/users/python.md.

`trainfs.fsspec` has the fsspec file system, and `trainfs.torch` the datasets and the sampler for PyTorch.
"""

from ._native import TrainfsError, VolumeNotMounted, shutdown
from .files import File
from .records import Block, Copy, DirEntry, Stat, Totals
from .volume import Volume

LibgfapiException = TrainfsError

__all__ = [
    "Block",
    "Copy",
    "DirEntry",
    "File",
    "LibgfapiException",
    "Stat",
    "Totals",
    "TrainfsError",
    "Volume",
    "VolumeNotMounted",
    "shutdown",
]
