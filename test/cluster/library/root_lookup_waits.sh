# The lookup of the directory to mount outlasts the eviction of a stopped client, and a failure has its own errno.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
up_options=(--write-behind)
start_cluster 1
mkdir -p "$mnt/held/sub"
touch "$mnt/file"
sync "$mnt" "$mnt/held"
address=$(mds_address) holder=$(minicluster pid client0)

# connect DIRECTORY SECONDS: prints the outcome. On a busy machine the session itself can take longer, so that is retried.
connect() {
  python3 - "$address" "$@" <<'END'
import errno, sys, trainfs
address, directory, seconds = sys.argv[1:]
while True:
    try:
        with trainfs.Volume(address, f"trainfs/{directory}", connect_timeout=int(seconds)).mount():
            print("connected")
    except OSError as error:
        if "cannot connect to" in str(error):
            continue
        print(errno.errorcode[error.errno])
    break
END
}
stop_the_holder() {
  python3 -c 'import async_dirops, os, signal, sys
async_dirops.take_hold(sys.argv[1])
os.kill(int(sys.argv[2]), signal.SIGSTOP)' "$mnt/held" "$holder"
}
resume_the_holder() { kill -CONT "$holder" 2>/dev/null || true; }
at_exit+=(resume_the_holder)

stop_the_holder
expect connected connect held/sub 1
resume_the_holder
expect ENOENT connect missing 60
expect ENOTDIR connect file 60
