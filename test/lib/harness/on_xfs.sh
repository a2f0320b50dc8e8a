#!/usr/bin/env bash
# on_xfs.sh COMMAND...: runs a unit test program with its temporary files on XFS. WORK is an empty directory.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/xfs.sh
. "$ROOT/test/lib/harness/xfs.sh"
mount_xfs "$WORK/xfs" 16G
TMPDIR=$WORK/xfs "$@"
