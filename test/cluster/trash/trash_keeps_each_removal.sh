# The trash keeps what any call has removed. A restore selects removals and versions, overwrites nothing, and copes with
# open files and with a removed working directory. A restored file can be written.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # More servers would slow the short form down.
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
other=$WORK/other near=$mnt/near far=$mnt/far tree=$mnt/near/tree
up_options=(--mdts 2)
start_with_trash 2 "$mnt"
minicluster mount "$other" -o nowrite_behind >/dev/null
"$tfs" mkdir -i 0 "$near" "$tree"
"$tfs" mkdir -i 1 "$far" "$tree/sub"
head -c 200K /dev/urandom >data
cp data "$tree/sub/data"
echo text >"$tree/text"
ln -s text "$tree/symlink"
describe "$tree" >before
is_back() { equals "$other/near/tree" before; }

echo "-- keeping takes no further request"
mkdir "$far/flat"
touch "$far"/flat/{1..20}
sync "$far/flat"
before=$(counter "$other" mds.changes)
rm "$other"/far/flat/{1..20}
expect $((before + 20)) counter "$other" mds.changes
expect "0 20 0" outcome restore "$far/flat"

echo "-- rm -r, tfs rm -r and the library"
library_rmtree() {
  local source
  source=$(cluster_source)
  /usr/bin/python3 -c '
import sys, trainfs
with trainfs.Volume(sys.argv[1].split(","), "trainfs").mount() as volume:
    volume.rmtree(sys.argv[2])' "${source%%:/*}" "${1#"$mnt"}"
}
for remove in "rm -r" "tfs rm -r" library_rmtree; do
  $remove "$tree"
  expect "" ls -A "$other/near"
  [ ! -e "$other/near/tree" ] || fail "the tree is left"
  expect "3 2 near/tree" removals "files directories path" "$mnt"
  expect "0 3 2" outcome restore "$tree"
  is_back
done

echo "-- rmdir"
mkdir -m 750 "$near/empty"
rmdir "$near/empty"
expect "0 0 1" outcome restore "$near/empty"
expect 750 stat -c %a "$other/near/empty"

echo "-- a rename over a file, also from another MDT"
for from in "$near" "$far"; do
  echo old >"$near/file"
  echo new >"$from/next"
  mv "$from/next" "$near/file"
  expect "1 0 0 exists:near/file" outcome restore "$near/file"
  expect "0 1 0" outcome restore "$near/file" --to "$from/old"
  expect $'new\nold' cat "$near/file" "$from/old"
done

echo "-- versions"
for version in 1 2 3; do
  echo $version >"$near/model"
  rm "$near/model"
done
ids=$(removals id "$near/model")
versions=$(read_trash 'for line in output.splitlines(): print(json.loads(line)["id"])' list --entries "$near/model")
expect "$ids" cut -d. -f1 <<<"$versions"
expect "0 1 0" outcome restore "$near/model" --id "${ids:0:8}" --to "$near/model.1"
expect "0 1 0" outcome restore "$near/model"
expect "1 0 0 exists:near/model" outcome restore "$near/model"
expect "0 1 0" outcome restore "$near/model" --id "$(sed -n 2p <<<"$versions")" --to "$near/model.2"
expect "$(seq 3)" cat "$other"/near/model{.1,.2,}
expect "1 nothing" outcome restore "$near/model"

echo "-- a script that runs rm for each file"
for name in 1 2 3; do
  rm "$far/flat/$name"
  sync "$far/flat" # One batch has one time.
done
expect $'far/flat/1\nfar/flat/2\nfar/flat/3' removals path "$far/flat"
expect "" entries "$far" --depth 1
expect "1 nothing" outcome restore "$far/flat" --since "@$((EPOCHSECONDS + 3600))"
expect "0 3 0" outcome restore "$far/flat" --since 1h --dry-run
refused 0 "2 other entries stay in the trash" "$tfs" trash restore "$far/flat"
expect "far/flat/1 far/flat/2" entries "$far/flat"
expect "0 2 0" outcome restore "$far/flat" --all

echo "-- one file of a tree, and then the rest"
rm -r "$tree"
expect "0 1 0" outcome restore "$tree/sub/data"
expect sub ls -A "$other/near/tree"
expect "0 2 2" outcome restore "$tree"
is_back

echo "-- a name is taken"
rm -r "$tree"
mkdir "$tree"
echo mine >"$tree/text"
expect "1 2 2 exists:near/tree/text" outcome restore "$tree"
mv "$tree/text" "$near/mine"
expect "0 1 0" outcome restore "$tree"
expect $'mine\ntext' cat "$other"/near/{mine,tree/text}

echo "-- to another place"
describe "$tree" >before
rm -r "$tree"
refused 2 "restore into" "$tfs" trash restore "$tree" --to "$far/missing/tree"
expect "0 3 2" outcome restore "$tree" --to "$far/tree"
equals "$other/far/tree" before
mv "$far/tree" "$tree"

echo "-- a shell whose working directory is gone"
(
  cd "$tree/sub" || exit
  rm -r "$tree"
  "$tfs" trash restore ..
  cd "$tree/sub" || exit
  cmp data "$WORK/data"
  touch new
)

echo "-- a directory that was removed twice, a symlink to it, and one that was restriped"
mkdir "$near/twice" && echo old >"$near/twice/file" && rm -r "$near/twice"
mkdir "$near/twice" && rmdir "$near/twice"
"$tfs" trash restore --all "$near/twice"
expect old cat "$near/twice/file"
ln -s twice "$near/to-twice"
rm "$near/twice/file"
expect "0 1 0" outcome restore "$near/to-twice/"
"$tfs" mkdir -c 2 "$near/narrowed"
touch "$near"/narrowed/{1..20}
rm "$near"/narrowed/*
"$tfs" migrate -m 0 -c 1 "$near/narrowed"
expect "0 20 0" outcome restore "$near/narrowed"
fsck_is_clean

echo "-- open files"
echo first >"$near/log"
exec 7<"$tree/sub/data" 8>>"$near/log"
rm "$tree/sub/data" "$near/log"
expect "0 1 0" outcome restore "$tree/sub/data"
cmp data - <&7
expect "1 0 0 being_written:near/log" outcome restore "$near/log"
echo second >&8
exec 7<&- 8>&-
expect_soon "0 1 0" outcome restore "$near/log"
expect $'first\nsecond' cat "$other/near/log"

echo "-- a restored file is written, and removed before any sync"
for file in data "$tree/sub/data"; do
  printf changed | dd of="$file" bs=1 seek=70000 conv=notrunc status=none
  echo more >>"$file"
done
rm "$tree/sub/data"
expect_soon "0 1 0" outcome restore "$tree/sub/data"
"$tfs" trash empty "$mnt" >/dev/null
minicluster remount "$other"
cmp data "$other/near/tree/sub/data"
fsck_is_clean
rm -r "$near" "$far"
nothing_leaks
