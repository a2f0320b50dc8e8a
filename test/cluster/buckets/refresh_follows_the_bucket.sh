# After a refresh, a directory has what a new link would show and the local changes, also under a quota.
# A refresh that would remove over half of the files changes nothing. The trash keeps what a refresh removes.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server versioned
up_options=(--trash 24h --trash-min-age 0)
start_cluster 1
data=$mnt/data
names() { find "$data" -mindepth 1 -printf '%P\n' | LC_ALL=C sort | xargs; }
changes() { fields "created replaced removed conflicts" bucket refresh "$@" "$data"; }
put_object a <(head -c 4K /dev/zero)
put_object z <(head -c 1M /dev/zero)
for key in cat/deep/1 dog/1 emptied/1 older/1 x y; do put_object $key <(echo old); done
s3_list_also marker/ renamed/ test/part train
start_agent

echo "-- link waits while the bucket throttles"
install -d -o 1234 "$data"
for kind in list other head; do s3_fault throttle kind=$kind times=3; done # The SDK makes three attempts by itself.
says 0 "waiting: .* throttles requests" bucket link "$data" corpus
expect 9 s3_count faults

echo "-- folders"
mkdir "$data/mine" "$data/dog/mine"
mv "$data/renamed" "$data/moved"
rm "$data/emptied/1"
setfattr -x trusted.trainfs.folder "$data/older" # as from an older agent
for key in cat/deep/1 dog/1 emptied/1 older/1; do delete_object $key; done
s3_clear
s3_list_also marker/ test train/part
expect "2 0 5 0" changes
expect "a dog dog/mine marker mine moved test train train/part x y z" names
s3_clear
rmdir "$data/dog/mine" "$data/mine" "$data/moved"
expect "0 0 2 0" changes
expect "a x y z" names

echo "-- a quota that has room for the result, but not for both states"
"$tfs" setquota -u 1234 -I 5 -B 1500K "$mnt"
put_object a <(head -c 1M /dev/zero)
put_object z <(head -c 4K /dev/zero)
put_object b <(echo new)
delete_object x
expect "1 2 1 0" changes
put_object c <(echo new)
says 122 "exceed a trainfs quota" bucket refresh "$data"
"$tfs" setquota -u 1234 -I 0 -B 0 "$mnt"

echo "-- over half of the files"
for copy in 1 2 3; do "$tfs" clone "$data/a" "$mnt/clone$copy"; done
for key in b y z; do delete_object $key; done
put_object a <(echo new)
says 7 "would remove 3 of 4 files.* tfs bucket refresh --force corpus" bucket refresh "$data"
expect "a b y z" names
expect 1048576 stat -c %s "$data/a"
expect "1 1 3 0" changes --force

echo "-- the timer is never forced"
for key in a c; do delete_object $key; done
echo 'refresh-every = "1s"' >>agent0.toml
kill -HUP "$(minicluster pid agent0)"
until_true 60 grep -q "would remove 2 of 2 files" "$cluster/log/agent0.log"
has_finding notice:bucket_task_failed || fail "tfs health lacks the refused refresh"
expect "a c" names

echo "-- the trash"
says 0 "restored 1 file" trash restore "$data/b"
expect new cat "$data/b"
