# A head that serves alone has lost the end of an object, and the only other copy cannot deliver one block of it.
# Writes to other files then make that member incomplete. Its copy must still decide in later epochs.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
cluster_without mds-replicas manager # Only OSSs fail.
up_options=(--ost-term 30)           # The head stays the head while it is down.
start_racks 2
create() { "$tfs" setstripe --copies 2 -c 1 -i 0 "$mnt/$1"; }
chain_of() { "$tfs" getstripe --yaml "$mnt/$1" | grep l_chain; }
create_on_same_chain() { rm -f "$mnt/$1" && create "$1" && [ "$(chain_of "$1")" = "$(chain_of cut)" ]; }
until_true 60 create cut
put_at 0 192K cut
until_true 60 create_on_same_chain bystander
put_at 0 192K bystander
await_settled
short=$(replicas_of "$mnt/cut" ost0) long=$(replicas_of "$mnt/cut" ost1)
is_refused() {
  fails_with "Input/output error" dd if="$mnt/cut" of=/dev/null bs=1M iflag=direct
  cmp -i 128K "$long" "$WORK/model/cut"
}

lose_the_end() {
  put_with notrunc 0 192K cut # After the crash, the record then allows any length.
  minicluster kill ost0
  minicluster stop ost1
  truncate -s 64K "$short"
  flip_bit "$long" 70000
  minicluster start ost0
  minicluster start ost1
  is_refused
}
lose_the_end
grep "has lost its end in a crash" "$cluster/log/ost0.log"

echo "-- after an activation and a restart of the head"
put_at 0 64K bystander
minicluster kill ost0
minicluster start ost0
is_refused

echo "-- while the other member is down"
minicluster stop ost1
is_refused

echo "-- a repair that gets only one block further"
flip_bit "$long" 70000
flip_bit "$long" 140000
minicluster start ost1
until_true 60 cmp -s -n 128K "$short" "$WORK/model/cut"
minicluster kill ost0
minicluster start ost0
fails_with "Input/output error" dd if="$mnt/cut" of=/dev/null bs=1M iflag=direct

echo "-- all blocks are readable again"
flip_bit "$long" 140000
await_healthy
all_reads_back
await_equal_replicas 2

[ "$TRAINFS_FORM" = full ] || exit 0
echo "-- the head does not serve its short copy when the other is declared lost"
await_settled
lose_the_end
minicluster stop ost1
"$tfs" ost lost 1 "$mnt"
is_refused
rm "$mnt/cut"
until_true 60 test ! -e "$short"
reads_back bystander
