# tfs find against find: the same files for the tests that both have, and by layout what getstripe says.
. "$ROOT/test/cluster/lib.sh"
cluster_without copies layout # It reads the one OST of each stripe from the plain output of getstripe.
short_form_without all # It needs much CPU time.
mount_options='cache_dir={home}.cache,cache_size=16M'
start_cluster 3
tree=$mnt/tree
mkdir -p "$tree"/{d1/d2/d3,empty}
for i in $(seq 20); do head -c $((i * 1000)) /dev/zero >"$tree/d1/f$i"; done
head -c 3M /dev/zero >"$tree/d1/d2/big"
ln "$tree/d1/f1" "$tree/d1/d2/hard"
ln -s f1 "$tree/d1/soft"
mkfifo "$tree/d1/pipe"
touch "$tree/d1/nothing"
touch -d '10 days ago' "$tree/d1/f2" "$tree/d1/f3"
touch -d '5 days ago 1 hour ago' "$tree/d1/f5"  # between 5 days and 6
chmod 600 "$tree/d1/f4"
printf x >"$tree/d1/with
newline"

same() { # same TEST...: find and tfs find agree, with more than nothing
  local found wanted
  wanted=$(find "$tree" "$@" -print0 | sort -z | tr '\0' '|')
  found=$("$tfs" find "$tree" "$@" -print0 | sort -z | tr '\0' '|')
  [ -n "$wanted" ] || fail "find $* finds nothing: no test"
  [ "$found" = "$wanted" ] || fail "find $*: '$found', not '$wanted'"
}
same -name '*'
for type in f d l p; do same -type $type; done
same -name 'f1*'
same ! -name 'f*'
same -type f ! -name 'f1*'
same -size +5000c
same -size -5000c -type f
same -size 20000c
same -size -3k -type f
same -size 3k
same -size +3k
same -mtime +5
same -mtime 5
same -mtime +4
same -mtime -5
same -newer "$tree/d1/f2"
same -links 2
same -links +1 -type f
same -perm 600
same -perm -400 -type f
same -empty
same -uid 0
same -user root -group root
same -maxdepth 1
same -mindepth 2 -maxdepth 3
expect "$tree/d1/d2/big" "$tfs" find "$tree" -type f --size=+1M
expect "$tree/d1/d2/big" "$tfs" find "$tree" -type f -size 3M

# Every command that has --json prints JSON, one value or one a line, also of a name that is not UTF-8.
strange=$tree/strang$'\xe9'
echo x >"$strange"
set_arguments() {
  case $1 in
    health | clients | df | fsck | osts | mdts | features | stats | quota | changelog | changelog_register | get_param) arguments=("$mnt") ;;
    check) arguments=(all "$mnt") ;;
    upgrade | rebalance) arguments=(--status "$mnt") ;;
    migrate) arguments=(--dry-run "$strange") ;;
    chain) arguments=(list "$mnt") ;;
    mds | scrub | tier | auth | client) arguments=(status "$mnt") ;;
    key) mkdir other && "$build/tools/mkfs.trainfs" --fsname=other --mdt --mgs --auth --key-dir=keys other >/dev/null
      arguments=(show keys/other.key) ;;
    pool) arguments=(list "$mnt") ;;
    fid2path) arguments=("$mnt" "$("$tfs" path2fid "$strange")") ;;
    getdirstripe) arguments=("$tree") ;;
    find | du | path2fid | getstripe | project | warmup | locate | heat_get | data_version | getname | hsm_state) arguments=("$strange") ;;
    cache) arguments=(status --files "$strange") ;;
    top) arguments=(--once --interval 0 "$mnt") ;;
    profile) arguments=(--fs "$mnt" -- true) ;;
    qos) "$tfs" qos set --job nobody --ops 1000 "$mnt" && arguments=(list "$mnt") ;;
    snapshot) mkdir "$mnt/kept" && arguments=(create "$mnt/kept" one) ;;
    trash) arguments=(list "$strange") ;;
    *) fail "what are arguments of tfs $1?" ;;
  esac
}
of_json() { # of_json EXPRESSION: of the `values` on standard input
  python3 -c 'import json, sys
text = sys.stdin.buffer.read().decode()
try: values = [json.loads(text)]
except ValueError: values = [json.loads(line) for line in text.splitlines()]
assert values and all(values), "nothing is told"
print(eval(sys.argv[1]))' "$1"
}
"$tfs" changelog_register --json -u indexer "$mnt" >said
expect "{'id': 'cl1', 'mdt': 'trainfs-MDT0000', 'name': 'indexer'}" of_json 'values[0]' <said
"$tfs" pool new flash "$mnt"
touch "$strange"
until_true 60 sh -c "'$tfs' changelog '$mnt' | grep -q ."
with_json=0
for command in $("$tfs" --help | sed -nE 's/^  ([a-z][a-z0-9_]*) .*/\1/p' | grep -vx -e help -e tfs); do
  grep -q -- '^ *--json' <<<"$("$tfs" "$command" --help)" || continue
  [[ $command != mirror && $command != ost ]] || continue # only some verbs have --json; they need more nodes
  [[ $command != @(bench|doctor|backup|recover|pack|unpack|index|bucket) ]] || continue # see monitoring/, snapshots/, library/ and buckets/
  set_arguments "$command"
  "$tfs" "$command" --json "${arguments[@]}" >said || fail "tfs $command --json ends with $?"
  of_json True <said >/dev/null || fail "tfs $command --json: $(cat said)"
  with_json=$((with_json + 1))
done
[ $with_json -ge 12 ] || fail "only $with_json commands have --json"
"$tfs" find "$tree" --json >said
expect "$("$tfs" find "$tree" -print0 | tr -cd '\0' | wc -c)" of_json 'len(values)' <said
"$tfs" find "$tree/d1/d2" --json -type f -name big >said
expect "$(stat -c '%s %h %Y' "$tree/d1/d2/big") $("$tfs" path2fid "$tree/d1/d2/big") f" of_json \
  '(lambda v: "%d %d %d %s %s" % (v["size"], v["links"], __import__("datetime").datetime.fromisoformat(
    v["mtime"][:19] + "+00:00").timestamp(), v["fid"], v["type"]))(values[0])' <said
rm "$strange"

# Layouts.
"$tfs" setstripe -c 2 -S 128K "$tree/wide"
"$tfs" setstripe -i 1 "$tree/one"
head -c 300K /dev/zero >"$tree/wide"
echo x >"$tree/one"
expect "$tree/wide" "$tfs" find "$tree" -stripe-count 2
expect "$tree/wide" "$tfs" find "$tree" -stripe-count +1
expect "$tree/wide" "$tfs" find "$tree" -stripe-size 128K
expect "$tree/wide" "$tfs" find "$tree" -type f ! -stripe-count -2
on_ost() { grep -q . <("$tfs" getstripe -q "$1" 2>/dev/null | awk -v ost="$2" '$1 == ost && $2 ~ /^[0-9]+$/'); }
for ost in 0 1 2; do
  "$tfs" find "$tree" -type f -ost $ost -print0 >"$WORK/found"
  [ -s "$WORK/found" ] || fail "no file is found on OST $ost"
  while IFS= read -rd '' file; do on_ost "$file" $ost || fail "$file is not on OST $ost"; done <"$WORK/found"
done
"$tfs" find "$tree" -ost trainfs-OST0001 | grep -x "$tree/one" >/dev/null || fail "'one' is not found on OST 1 by name"
[ "$("$tfs" find "$tree" -type f -ost 0,1,2 | wc -l)" = "$("$tfs" find "$tree" -type f | wc -l)" ] ||
  fail "not every file is on an OST"
expect "[]" "$tfs" getstripe --json -O 0 "$tree/one"

# getstripe shows a directory as it reads it, and goes through links to files, and one that is named.
mkdir "$tree/order"
(cd "$tree/order"; seq 50 | xargs touch; ln -s .. up; ln -s 7 seven)
ln -s order "$tree/link"
"$tfs" getstripe -r --json "$tree/link" >said
expect "$(cd "$tree/order"; echo "$tree/link" $(ls -U | grep -v up | sed "s|^|$tree/link/|"))" of_json \
  '" ".join(file["path"] for file in values[0])' <said
rm -r "$tree/order" "$tree/link"

# A pool by the name that a layout asks for; of a directory, its default.
for pool in flash disk; do
  "$tfs" pool new $pool "$mnt" 2>/dev/null || true
  "$tfs" pool add $pool OST0000 "$mnt"
done
mkdir "$tree/pooled"
"$tfs" setstripe -p flash "$tree/pooled"
touch "$tree/pooled/file"
"$tfs" setstripe -p disk "$tree/of_disk"
expect "$tree/pooled $tree/pooled/file" sh -c "'$tfs' find '$tree' -pool flash | sort | xargs"
expect "$tree/of_disk" "$tfs" find "$tree" -pool disk
expect "$tree/of_disk" "$tfs" find "$tree" -maxdepth 1 -name '*of_*' ! -pool flash

# Deeper than the directories that are open at once, and back; a directory of many entries.
deep=$tree/deep
mkdir "$deep"
(cd "$deep"; for i in $(seq 150); do mkdir d; touch before.$i; cd d; touch z; done)
[ "$("$tfs" find "$deep" -type f | wc -l)" = 300 ] || fail "not all of the deep tree"
mkdir "$tree/many"
many=$(by_form 1100 3000)
(cd "$tree/many"; seq "$many" | xargs touch)
[ "$("$tfs" find "$tree/many" -type f | sort -u | wc -l)" = "$many" ] || fail "not all of a large directory"

# Wrong command lines: 4. Something that cannot be read: the rest, and 1.
status() { "$@" >/dev/null 2>&1 && echo 0 || echo $?; }
expect 4 status "$tfs" find "$tree" -size big
expect 4 status "$tfs" find "$tree" -nonsense
expect 4 status "$tfs" find "$tree" -name
expect 4 status "$tfs" find "$tree" '!'
expect 1 status "$tfs" find "$tree/absent" "$tree/one"
# A list that ends at a full disk is not all of it.
for command in "find $mnt" "getstripe -r $mnt" "df $mnt" "stats $mnt" "features $mnt" "path2fid $mnt" "osts $mnt" "find --help"; do
  expect 5 bash -c '"$1" $2 >/dev/full 2>/dev/null; echo $?' - "$tfs" "$command"
done
expect_failure 1 "$tree/one" bash -c '"$1" find "$2/absent" "$2/one" 2>/dev/null' - "$tfs" "$tree"
