# Each change to an encoded file works with two OSTs down, and leaves it with three copies and its former striping. Clones,
# the trash, quotas, restricted keys and backups work with encoded files.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas manager # More servers would slow the short form down.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
start_nodes 7
"$tfs" setstripe -c 2 -S 256K --copies 3 "$mnt"
head -c 1M /dev/urandom >./patch

# Each takes a path.
append() { cat patch >>"$1"; }
overwrite() { dd if=patch of="$1" bs=1M seek=4000000 oflag=seek_bytes conv=notrunc status=none; }
shorten() { truncate -s 5000001 "$1"; }
replace() { cat patch >"$1"; }
punch() { fallocate -p -o 1000000 -l 3500000 "$1"; }
extend() { truncate -s +3000000 "$1"; }
map() {
  python3 -c '
import mmap, sys
with open(sys.argv[1], "r+b") as file, mmap.mmap(file.fileno(), 0) as mapping:
    mapping[4194300:4194310] = b"0123456789"
    mapping.flush()' "$1"
}
change() { # HOW NAME [MOUNT]
  "$1" "$WORK/model/$2"
  "$1" "${3:-$mnt}/$2"
  sync "${3:-$mnt}/$2"
  reads_back "$2"
}
has_former_layout() { # NAME
  await_replicated "$1"
  expect 2 "$tfs" getstripe -c "$mnt/$1"
  expect 262144 "$tfs" getstripe -S "$mnt/$1"
  expect 3 "$tfs" getstripe --copies "$mnt/$1"
}

echo "-- quotas count the data once"
put 16M home/file
chown 1234:1234 "$mnt/home" "$mnt/home/file"
usage=$(used "-u 1234")
within "quota with copies" "${usage#* }" $((16 * mib)) 100 101
encode home/file
expect "$usage" used "-u 1234"

echo "-- changes with two OSTs down"
changes=(append overwrite shorten replace punch)
[ "$TRAINFS_FORM" = short ] || changes+=(extend map)
put_encoded $((16 * mib + 12345)) "${changes[@]}"
minicluster mount "$WORK/user" -o "key=$(make_key user --uid 1234 --gid 1234 --path /home)" >/dev/null
read -ra down <<<"$(holders append 0 3)"
exec 3<"$mnt/overwrite"
take_down "${down[@]}"
await_offline "${down[@]}"
for how in "${changes[@]}"; do change "$how" "$how"; done
cmp - "$WORK/model/overwrite" <&3 || fail "an old handle reads other data"
exec 3<&-
cmp "$WORK/user/file" "$WORK/model/home/file"
bring_up "${down[@]}"
await_healthy
for name in "${changes[@]}"; do has_former_layout "$name"; done

echo "-- a restricted key changes a file, and encodes it again"
append "$WORK/model/home/file"
append "$WORK/user/file"
sync "$WORK/user/file"
has_former_layout home/file
cp "$tfs" tfs
chmod 755 "$WORK"
setpriv --reuid 1234 --regid 1234 --clear-groups ./tfs migrate -q --parity 4+2 "$WORK/user/file"
await_encoded home/file

echo "-- clones share the fragments"
save_fragments
for name in changed kept; do
  "$tfs" clone "$mnt/home/file" "$mnt/$name"
  cp "$WORK/model/home/file" "$WORK/model/$name"
  expect 4+2 code_of $name
done
change overwrite changed
has_former_layout changed
expect 4+2 code_of home/file
reads_back home/file
rm "$mnt/home/file" "$WORK/model/home/file"
sync "$mnt/home"

echo "-- the trash keeps them"
"$tfs" set_param trash=24h trash-min-age=0 "$mnt"
rm "$mnt/kept"
expect_soon kept entries "$mnt"
"$tfs" fsck --repair "$mnt" >/dev/null
expect "0 1 0" outcome restore "$mnt/kept"
"$tfs" set_param trash=off "$mnt"
expect 4+2 code_of kept
await_saved_fragments
reads_back kept

echo "-- tfs migrate decodes a file"
expect "1 0 0" summary --parity none "$mnt/kept"
has_former_layout kept
expect_soon "" all_fragments
await_equal_replicas 3
all_reads_back
[ "$TRAINFS_FORM" = full ] || exit 0

echo "-- a backup reads an encoded file with two OSTs down"
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
put_encoded 20M source/shard
fast_repository nas
printf 'source = "%s"\n[destination.nas]\npath = "%s"\n' "$mnt/source" "$WORK/nas" >"$policy"
read -ra down <<<"$(holders source/shard 1 2)"
take_down "${down[@]}"
await_offline "${down[@]}"
backup run --class normal
bring_up "${down[@]}"
await_healthy
backup restore --class normal --to "$mnt/restored"
cmp "$mnt/restored/shard" "$WORK/model/source/shard"
expect 2 "$tfs" getstripe -c "$mnt/restored/shard"
fsck_is_clean
