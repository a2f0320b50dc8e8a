# CSI volumes: the quota holds and df shows it, parameters take effect, read-only and static volumes work, the driver
# deletes only what it created, and killing the node plugin does not disturb a pod.
# shellcheck source=test/lib/harness/csi.sh
. "$ROOT/test/lib/harness/csi.sh"
up_options=(--racks 2)
start_cluster 2
start_driver
a=$(id_of a)
fill() { "${@:3}" dd if=/dev/zero of="$1" bs=1M count="$2" conv=fsync status=none; } # FILE MIB [WRAPPER...]

echo "parameters"
"$tfs" pool new fast "$mnt"
for ost in OST0000 OST0001; do "$tfs" pool add fast $ost "$mnt"; done
succeeds create a 8 '"stripeCount": "2", "stripeSize": "1Mi", "copies": "2", "pool": "fast", "mode": "2770", "gid": "1000"'
refused '^AlreadyExists.*other parameters' create a 8
refused '^InvalidArgument.*stripecount.*stripeCount' create b 8 '"stripecount": "2"'
refused "^InvalidArgument.*pool 'slow' does not exist" create b 8 '"pool": "slow"'
refused '^InvalidArgument.*3 copies need' create b 8 '"copies": "3"'
expect "" ls -A "$mnt/kubernetes/staging"
succeeds publish "$a" one
succeeds publish "$a" two
expect "2770 0 1000" stat -c '%a %u %g' "$pods/one"
as_user touch "$pods/one/file"
"$tfs" getstripe --json "$pods/two/file" | /usr/bin/python3 -c '
import json, sys
[layout] = json.load(sys.stdin)[0]["components"]
assert [layout[key] for key in ("stripe_count", "stripe_size", "copies", "pool")] == [2, 1 << 20, 2, "fast"], layout'

echo "the quota holds for a user and for root, and df shows it"
expect 8 size_mib "$pods/one"
refused 'Disk quota exceeded' fill "$pods/one/big" 12 as_user
refused 'Disk quota exceeded' fill "$pods/two/big" 12
[ "$(stat -c %s "$pods/one/big")" -le $((9 << 20)) ] || fail "the volume holds more than its size"
succeeds expand "$a" 20
succeeds expand "$a" 10
expect 20 size_mib "$pods/one"
fill "$pods/one/big" 12
call Node.NodeGetVolumeStats "\"volumeId\": \"$a\", \"volumePath\": \"$pods/one\"" | /usr/bin/python3 -c '
import json, sys
space, inodes = json.load(sys.stdin)["usage"]
assert int(space["total"]) == 20 << 20 and 12 << 20 <= int(space["used"]) < 13 << 20 and int(inodes["total"]), space'
expect healthy condition one

echo "read-only volumes"
succeeds publish "$a" ro1 '"readonly": true'
access=MULTI_NODE_READER_ONLY succeeds publish "$a" ro2
flags=ro,noexec succeeds publish "$a" ro3
for pod in ro1 ro2 ro3; do
  refused 'Read-only file system' touch "$pods/$pod/new"
  expect 20 size_mib "$pods/$pod"
done
expect ro,nosuid,nodev,noexec,relatime findmnt -no VFS-OPTIONS "$pods/ro3"
succeeds publish "$a" ro1 '"readonly": true'
refused ^AlreadyExists publish "$a" ro1
flags=log_file=x refused '^InvalidArgument.*log_file' publish "$a" bad
flags=threads=0 refused 'threads' publish "$a" bad

echo "static volumes"
dataset="$mnt/data sets/-x,y"
mkdir -p "$dataset"
echo labels >"$dataset/labels"
"$tfs" project -srp 7 "$dataset"
"$tfs" setquota -p 7 -B 30M "$mnt"
succeeds publish_static '/data sets/-x,y/' static
succeeds publish_static '/data sets/-x,y/' static
expect labels cat "$pods/static/labels"
expect 30 size_mib "$pods/static"
refused ^AlreadyExists publish "$a" static
ln -s "$WORK" "$mnt/outside"
ln -s 'data sets' "$mnt/inside"
for path in /outside /outside/node /inside/-x,y; do refused '^InvalidArgument.*symbolic link' publish_static "$path" bad; done
refused ^InvalidArgument publish_static /../.. bad
refused ^NotFound publish_static /missing bad

echo "a static volume with the option snapshot"
"$tfs" snapshot create "$dataset" v1 >/dev/null
"$tfs" snapshot create "$dataset" v2 >/dev/null
for _ in 1 2; do flags=snapshot succeeds publish_static '/data sets/-x,y/.snapshots/v1' pinned; done
expect labels cat "$pods/pinned/labels"
expect healthy condition pinned
refused 'Read-only file system' touch "$pods/pinned/new"
grep -q 'complete and mounted at' <("$tfs" snapshot list "$dataset") || fail "the volume does not keep its snapshot"
flags=snapshot refused ^AlreadyExists publish_static '/data sets/-x,y/.snapshots/v2' pinned
flags=snapshot refused 'not in a complete snapshot' publish_static '/data sets/-x,y' bad
flags=snapshot=on refused '^InvalidArgument.*takes no value' publish_static '/data sets/-x,y/.snapshots/v1' bad
succeeds unpublish pinned
refused ^NotFound publish "$(id_of ../../outside)" bad
refused ^NotFound expand dataset 40
[ ! -e "$pods/bad" ] || fail "a refused call left its target"
expect_soon 1 clients_of_node

echo "the node plugin is killed under a reader"
start_reader one
stop_container node KILL
reader_goes_on
start_plugin node
succeeds publish "$a" one
succeeds publish "$a" three
expect 1 clients_of_node
for pod in two three ro1 ro2 ro3 static; do succeeds unpublish $pod; done
reader_goes_on
stop_reader
succeeds unpublish one
expect "" ls "$pods"
expect_soon "" ls "$node/state/clients"
expect_soon "" bash -c "pgrep -f '^$WORK/[p]rogram/trainfs-client' || true"

echo "only what the driver created is deleted"
volumes=$mnt/kubernetes/volumes
mkdir -p "$volumes/foreign/data" "$mnt/kubernetes/trash/other/data"
touch "$volumes/foreign/data/file" "$mnt/kubernetes/trash/other/data/file"
ln -s a "$volumes/link"
for name in foreign link other; do refused '^FailedPrecondition.*did not create' delete "$(id_of $name)"; done
refused '^FailedPrecondition.*did not create' create foreign 8
for id in dataset '/data sets' "$(id_of '../../data sets')" "$(id_of '')"; do succeeds delete "$id"; done
ln -s '../../../../data sets' "$(data_of a)/link"
read -r project _ < <("$tfs" project -d "$(data_of a)")
mkdir -p "$(data_of a)/kept/.snapshots/inner" # An ordinary directory of that name.
touch "$(data_of a)/kept/.snapshots/inner/file"
for path in kept/.snapshots/inner .; do "$tfs" snapshot create --per-file -- "$(data_of a)/$path" -one >/dev/null; done
chattr +i "$(data_of a)"/{file,kept}
succeeds delete "$a"
expect $'foreign\nlink' ls "$volumes"
expect other ls "$mnt/kubernetes/trash"
ls "$volumes/foreign/data/file" "$mnt/kubernetes/trash/other/data/file" "$dataset/labels" >/dev/null
! grep '"hard_limit": [1-9]' <("$tfs" quota --json -p "$project" "$mnt") || fail "the limit outlived the volume"
chmod 777 "$volumes"
refused '^FailedPrecondition.*no other user can write' create b 8
