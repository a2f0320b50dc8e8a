"""Access to a trainfs file system without a mount. See docs/users/python.md.

`trainfs.fsspec` has the fsspec file system, and `trainfs.torch` the datasets and the sampler for PyTorch.
`SharedBuffer`, `trainfs.checkpoint` and `trainfs.safetensors` read and write on a mount, with less CPU time.
"""

from ._native import TrainfsError, VolumeNotMounted, shutdown
from ._shared_buffer import SharedBuffer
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
    "SharedBuffer",
    "Stat",
    "Totals",
    "TrainfsError",
    "Volume",
    "VolumeNotMounted",
    "shutdown",
]
