# While an OST is lost, a truncation or a punch either fails and changes nothing, or still holds when the OST is found.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without manager layout # The files have their own layouts, and must keep them.
# shellcheck source=test/lib/harness/procedures.sh
. "$ROOT/test/lib/harness/procedures.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
other=$WORK/other
start_racks 3 "$mnt" "$other"
for name in striped emptied shared; do "$tfs" setstripe --copies 1 -S 64K -o 0,2 "$mnt/$name"; done
"$tfs" setstripe --copies 3 -i 2 "$mnt/replicated"
for name in striped emptied shared replicated; do put_at 0 300K $name; done
exec {writer}<>"$other/shared"
head -c 1 "$WORK/model/shared" >&$writer
sync "$other/shared"

minicluster stop ost2
"$tfs" ost lost 2 "$mnt"
refused "Input/output error" truncate -s 1000 "$mnt/striped"
refused "Input/output error" fallocate -p -o 64K -l 64K "$mnt/striped"
refused "Input/output error" truncate -s 0 "$mnt/shared"
exec {writer}>&-
for top in "$mnt" "$WORK/model"; do
  : >"$top/emptied"
  fallocate -p -o 100 -l 100 "$top/replicated"
  truncate -s 1000 "$top/replicated"
done

"$tfs" ost found 2 "$mnt"
minicluster start ost2
await_healthy
truncate -s 400K "$mnt"/* "$WORK/model"/*
all_reads_back
cmp "$(replicas_of "$mnt/replicated" ost0)" "$(replicas_of "$mnt/replicated" ost2)"
