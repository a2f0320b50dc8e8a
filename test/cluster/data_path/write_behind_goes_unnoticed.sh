# Queues and buffers change no quota, time or size. A server that stands still delays no rename elsewhere.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without mds-replicas copies manager # It stops the only copy of a file, and the only server of an MDT.
up_options=(--mdts 2)
start_cluster 2 "$mnt" "$WORK/other"
here=$mnt/here there=$mnt/there user=61201
"$tfs" mkdir -i 0 "$here"
"$tfs" mkdir -i 1 "$there"

install -d -o $user "$here/home"
"$tfs" setquota -u $user -B 4500K "$mnt"
python3 -m unnoticed_queues replace_under_quota "$here/home" $user
python3 -m unnoticed_queues touch_after_write "$here/times"
python3 -m unnoticed_queues list_after_stale_write {"$mnt","$WORK/other"}/here/sizes

echo "-- a removed file has buffered writes for an OST that stands still"
mkdir "$here/run" "$here/archive"
"$tfs" setstripe -c 1 -i 0 "$here/run/log"
ost=$(minicluster pid ost0) mdt=$(minicluster pid mdt1)
at_exit+=("kill -CONT $ost $mdt")
timeout -s KILL "$(scaled 60)" python3 -m unnoticed_queues leave_buffered "$here/run/log" "$ost"
rm "$here/run/log"
timeout -s KILL "$(scaled 60)" mv "$here/run" "$here/archive/"
kill -CONT "$ost"

echo "-- another MDT has queued changes and stands still"
python3 -m async_dirops queue_changes "$mdt" "$there/queued" </dev/null >said &
writer=$!
until_true 120 grep -q queued said
timeout -s KILL "$(scaled 60)" mv "$here/archive" "$here/old"
kill -CONT "$mdt"
wait $writer
expect synced tail -n 1 said
