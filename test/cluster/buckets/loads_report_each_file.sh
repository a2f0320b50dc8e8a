# tfs bucket load, release and export keep the agent busy, name each failure, and say why they wait.
# Full only: it loads hundreds of files, and restarts the agent and the leader.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server
start_cluster 1
data=$mnt/data
fill_bucket many/ 200 100
fill_bucket few/ 5 100
start_agent
"$tfs" bucket link -q "$data" corpus
few=$data/few/d000
at_least() { [ "$(s3_count "$2")" -ge "$1" ]; }

# ---- it queues ahead, and survives an interruption, a new leader and a restart of the agent ----
s3_fault hold kind=get
"$tfs" bucket load "$data/many" &
load=$!
until_true 60 at_least 64 in_flight
kill $load
! wait $load || fail "load has not waited"
"$tfs" bucket load "$data/many" >load.out 2>&1 &
load=$!
killed=$(await_leader)
minicluster kill "$killed"
minicluster start "$killed"
has_queued_all() { [ "$(fields "buckets.0.queued buckets.0.running" bucket status "$mnt" | awk '{ print $1 + $2 }')" = 200 ]; }
until_true 120 has_queued_all
kill_agent
s3_clear
start_agent
wait $load || fail "load: $(<load.out)"
expect 0 released_files "$data/many"

# ---- links and snapshots are not entered ----
mkdir "$mnt/links"
ln -s "$data/few" "$few/f000000" "$mnt/links"
"$tfs" snapshot create "$data/few" kept >/dev/null
expect 0 fields files bucket load "$mnt/links"

# ---- an unreachable bucket ----
s3_fault refuse
"$tfs" bucket load "$few/f000000" >load.out 2>&1 &
load=$!
until_true 120 grep -q "waiting: " load.out
until_true 120 has_finding degraded:bucket_unreachable
s3_clear
wait $load || fail "load: $(<load.out)"

# ---- one failure does not stop the others ----
delete_object few/d000/f000001
! "$tfs" bucket load "$data/few" >load.out 2>&1 || fail "a deleted object was loaded"
grep -q "'$few/f000001': " load.out || fail "the file is not named: $(<load.out)"
grep -q "^loaded 3 files (300 B), nothing to do for 1, 1 failed$" load.out || fail "$(<load.out)"
expect 5 released_files "$data/few/.snapshots/kept"
until_true 60 has_finding notice:bucket_task_failed

echo changed >>"$few/f000002"
echo new >"$few/new"
says 16 "'$few/f000002': it has changes" bucket release "$data/few"
says 16 "^released 0 files (0 B), nothing to do for 4, 1 not in a bucket, 1 failed$" bucket release "$data/few"
says 30 "exports are off" bucket export "$few/new"
says 30 "exports are off" hsm_archive "$few/new"
exec {writer}>>"$few/new"
says 16 "open for writing" bucket export "$few/new"
exec {writer}>&-

# ---- users ----
# This comes last, because it replaces the function that "says" calls with a stricter one.
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"
expect "loaded 1 file (100 B)" user_tfs bucket load "$few/f000003"
refused 1 "needs root or an admin key\|only root may\|only an admin key\|give a valid admin key" user_tfs bucket status "$mnt"
! user_tfs bucket release "$few/f000003" || fail "a user has released the file of another user"
"$tfs" hsm_release --mntpath "$mnt" "$("$tfs" path2fid "$few/f000003")"
expect True fields released hsm_state "$few/f000003"
