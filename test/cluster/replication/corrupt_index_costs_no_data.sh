# A replica whose index record is wrong or missing is replaced, and never changes the other copies. A single copy with a
# wrong size gives EIO and keeps its bytes.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
start_racks 3
create() { # COPIES NAME
  until_true 60 "$tfs" setstripe --copies "$1" -c 1 -i 0 "$mnt/$2"
  put_at 0 192K "$2"
}
create 1 single
create 2 checksum
for name in smaller larger unrecorded; do create 3 $name; done
await_settled
# corrupt OST NAME FAULT: the OST is stopped. The fault is older than the checksums of its index.
corrupt() {
  python3 -m replicas corrupt-record "$(replicas_of "$mnt/$2" "$1")" "$3"
  rm -f "$cluster/$1/index/data.sums"
}
absent=$(osts_of "$mnt/checksum" | tail -n 1)
present=$((3 - absent))

minicluster stop ost0
corrupt ost0 single smaller
for name in smaller checksum; do corrupt ost0 $name $name; done
corrupt ost0 unrecorded missing
flip_bit "$(replicas_of "$mnt/unrecorded" ost0)" 70000
minicluster start ost0
await_healthy
minicluster stop ost$present
corrupt ost$present larger larger
minicluster start ost$present
await_healthy

echo "-- writes while no majority can outvote the corrupt copy"
minicluster stop "ost$absent"
for name in smaller larger checksum; do put_at 0 4K $name; done
minicluster start "ost$absent"
await_healthy

echo "-- a single copy"
if output=$(dd if="$mnt/single" of=/dev/null bs=1M iflag=direct 2>&1); then fail "a corrupt object was read"; fi
[[ $output == *"Input/output error"* ]] || fail "the read failed with: $output"
cmp "$(replicas_of "$mnt/single")" "$WORK/model/single"
put 100K single

echo "-- the scrubber finds the replica without a record"
"$tfs" scrub start --wait "$mnt"
await_healthy
for name in smaller larger checksum unrecorded; do
  replicas=$(replicas_of "$mnt/$name")
  for replica in $replicas; do cmp "$replica" "$WORK/model/$name"; done
done
all_reads_back
