# A command of tfs that is waiting for the MDS keeps its connection when its key file is replaced.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # Only the connection to the leader matters.
up_options=(--auth)
start_cluster 1
source=$(cluster_source)
echo cached >"$mnt/file"
pid=$("$tfs" client status --json "$mnt" | python3 -c 'import json, sys; print(json.load(sys.stdin)[0]["client_pid"])')

# The eviction of a stopped client lasts until its lease has expired.
kill -STOP "$pid"
"$tfs" clients evict "$(hostname):$mnt" "$source" &
evicting=$!
is_ending() { "$tfs" clients "$source" | grep -q ending; }
until_true 60 is_ending
"$tfs" key rotate admin -o "$TRAINFS_KEY" "$source"
status=0
wait "$evicting" || status=$?
kill -CONT "$pid"
expect 0 echo "$status"
