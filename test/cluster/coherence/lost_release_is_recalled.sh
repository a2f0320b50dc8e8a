# A crash of the MDS loses the release of a file that was open for writing. The size recovery then changes the file's ctime,
# and the writer's mount does not keep the old one.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without mds-replicas # It stops the only MDS.
a=$WORK/a b=$WORK/b
start_cluster 1 "$a" "$b"
echo data >"$a/file"
times_in() { stat -c '%.9Y %.9Z' "$1/file"; }
has_equal_times() { [ "$(times_in "$a")" = "$(times_in "$b")" ]; }

exec 3>>"$a/file"
sync "$a/file" # With all writes reported, the close needs no MDS.
before=$(times_in "$a")
kill -STOP "$(minicluster pid mds0)"
exec 3>&-
minicluster kill mds0
minicluster start mds0
until_true 60 grep -q "recovering the sizes of 1 files" "$cluster/log/mds0.log"
[ "$(times_in "$b")" != "$before" ] || fail "the recovery has not changed the ctime"
until_true 60 has_equal_times
evicted_nobody
