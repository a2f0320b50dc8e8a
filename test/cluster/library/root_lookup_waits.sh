# The lookup of the directory to mount outlasts the eviction of a stopped client, and a failure has its own errno.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
cluster_without all # It stops the only MDS of the second MDT.
up_options=(--write-behind --mdts 2)
start_cluster 1
until_true 60 "$tfs" mkdir -i 1 "$mnt/far"
"$tfs" mkdir -i 0 "$mnt/held"
mkdir "$mnt"/{held,far}/sub point
touch "$mnt/file"
sync "$mnt" "$mnt"/{held,far}
address=$(mds_address) frozen=$(minicluster pid client0)

# connect DIRECTORY SECONDS: prints the outcome. On a busy machine the session itself can take longer, so that is retried.
connect() {
  python3 - "$address" "$@" <<'END'
import errno, sys, trainfs
address, directory, seconds = sys.argv[1:]
for _ in range(60):
    try:
        with trainfs.Volume(address, f"trainfs/{directory}", connect_timeout=int(seconds)).mount():
            print("connected")
    except OSError as error:
        if error.errno == errno.ETIMEDOUT and "cannot connect to" in str(error):
            continue
        print(errno.errorcode[error.errno])
    break
END
}
stop_the_holder() {
  python3 -c 'import async_dirops, os, signal, sys
async_dirops.take_hold(sys.argv[1])
os.kill(int(sys.argv[2]), signal.SIGSTOP)' "$mnt/held" "$frozen"
}
at_exit+=(thaw)

stop_the_holder
expect connected connect held/sub 1
thaw
expect ENOENT connect missing 60
expect ENOTDIR connect file 60
[ "$TRAINFS_FORM" = full ] || exit 0

echo "-- a signal ends the wait"
minicluster stop mdt1
client=("$build/src/fuse_client/trainfs-client" "$address:/trainfs/far/sub" "$WORK/point")
"${client[@]}" -f -o connect_timeout=600 2>said &
until_true 60 grep -q "/point) opened" "$cluster/log/mds0.log"
kill $!
! wait $! || fail "the interrupted mount has succeeded"
grep -q "interrupted by a signal" said || fail "$(cat said)"

echo "-- a timeout names the directory, also if the client runs as a daemon"
"${client[@]}" 2>said &
expect ETIMEDOUT connect far/sub 1
! wait $! || fail "a directory of a stopped MDT was mounted"
grep -q "/far.*: the lookup timed out after 40 seconds" said || fail "$(cat said)"

echo "-- a soft mount's timeout does not end the attempts"
attempts() { count_lines "/point) opened" "$cluster/log/mds0.log"; }
has_attempts() { [ "$(attempts)" -ge "$1" ]; }
before=$(attempts)
"$build/tools/mount.trainfs" -o soft,soft_timeout=1,retry=10 "${client[@]:1}" &
until_true 60 has_attempts $((before + 2))
minicluster start mdt1
wait $!
umount point
