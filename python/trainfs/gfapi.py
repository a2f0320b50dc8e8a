"""For scripts that were written for GlusterFS: replace `from gluster import gfapi` by `from trainfs import gfapi`."""

from . import DirEntry, File, LibgfapiException, Volume, VolumeNotMounted

__all__ = ["DirEntry", "File", "LibgfapiException", "Volume", "VolumeNotMounted"]
