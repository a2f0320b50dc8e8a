# No receive writes into a shared buffer after its call has ended: not if the caller is killed, the client is killed
# or restarted, the connection is aborted, or a soft mount times out. Calls that can go on do so.
# A write that waits for the OST while the client learns of a truncation still raises the size in the kernel.
# Old kernel: before Linux 6.10 it cannot resend a request
# Sanitized: the client works in the memory of other processes
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # Callers must wait for the one OST.
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
# shellcheck source=test/lib/harness/side_by_side.sh
. "$ROOT/test/lib/harness/side_by_side.sh"

check() {
  mount_options=nolocal_reads
  case $1 in
    # ThreadSanitizer reports the ring threads of libfuse, which nothing joins.
    killed_over_uring) [ "${TRAINFS_SANITIZER:-}" = tsan ] || mount_options+=,uring=auto ;;
    crash_without_resend) export TRAINFS_HIDE_RESEND=1 ;;
    timeout) mount_options+=,soft,soft_timeout=$(scaled 1) ;;
  esac
  start_cluster 1
  if [ "$1" = abort ]; then
    mkdir "$WORK/aborted" connections
    mount -t fusectl none connections
    at_exit+=("umount $WORK/connections")
    mnt=$WORK/aborted
    mount_by_hand "$mount_options" "$mnt"
  fi
  [ "$1" != truncated ] || minicluster mount "$WORK/other"
  python3 "$ROOT/test/cluster/shared_buffers/faults.py" "${1%%_*}" "$mnt" "$(minicluster pid ost0)"
}
side_by_side check killed killed_over_uring restart crash crash_without_resend abort timeout truncated
