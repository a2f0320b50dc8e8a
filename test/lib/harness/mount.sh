# For tests that use mount(8) itself. Source this right after lib.sh. It restarts the script in a mount namespace of its
# own, where mount(8) finds the helpers of this build in /sbin.
# shellcheck shell=bash
: "${WORK:?}" "${ROOT:?}" "${build:?}"
# shellcheck source=test/lib/containers/own_mounts.sh
. "$ROOT/test/lib/containers/own_mounts.sh"

mkdir "$WORK/helpers"
ln -s "$build/tools/mount.trainfs" "$WORK/helpers/mount.trainfs"
ln -s "$build/tools/mount.trainfs" "$WORK/helpers/mount.fuse.trainfs"
ln -s "$build/tools/umount.fuse.trainfs" "$WORK/helpers"
mount -t overlay -o "lowerdir=$WORK/helpers:/sbin" helpers /sbin || skip "no overlay can be mounted on /sbin"
