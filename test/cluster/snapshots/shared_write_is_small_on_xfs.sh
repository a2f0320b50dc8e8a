# The checks of shared_write_is_small.sh, with the OSTs on XFS.
OST_FILE_SYSTEM=xfs exec bash "$ROOT/test/cluster/snapshots/shared_write_is_small.sh"
