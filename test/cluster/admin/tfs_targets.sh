# A layout that names an OST that does not exist is refused, also as a directory's default; mdts and osts show addresses
# that clients use.
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It names and counts the targets.
start_cluster 2
mkdir "$mnt/dir"
for options in "-i 9" "-o 0,9" "-E 1M -c 1 -E -1 -i 9"; do
  said=$("$tfs" setstripe $options "$mnt/dir" 2>&1) && fail "setstripe $options was taken"
  [[ $said == *"check that its OSTs exist"* ]] || fail "setstripe $options: $said"
  "$tfs" setstripe $options "$mnt/file" 2>/dev/null && fail "setstripe $options of a file was taken"
done
"$tfs" setstripe -i 1 "$mnt/dir"
touch "$mnt/dir/file"
expect 1 "$tfs" getstripe -i "$mnt/dir/file"

source=$(awk -v at="$mnt" '$5 == at {print}' /proc/self/mountinfo | sed 's/.* - [^ ]* \([^ ]*\):\/.*/\1/')
address=$("$tfs" mdts --json "$mnt" | python3 -c 'import json, sys; print(json.load(sys.stdin)[0]["address"])')
[ "$address" = "$source" ] || fail "mdts shows $address, the mount's source is $source"

# Of several file systems on one list, each entry says whose it is.
for verb in osts mdts "check all"; do
  expect "{'trainfs'}" python3 -c 'import json, sys; print({each["fsname"] for each in json.loads(sys.argv[1])})' \
    "$("$tfs" $verb --json "$mnt")"
done

# df shows the same targets as JSON.
shown() { "$tfs" df --json "$@" "$mnt" | python3 -c 'import json, operator, sys
print(*map(len, operator.itemgetter("mdts", "osts")(json.load(sys.stdin)[0])))'; }
expect "1 2" shown
expect "1 0" shown -m
expect "0 1" shown -o1
expect "0 0" shown -s

# As many inodes are in use as there are files, also when many have come and gone.
inodes_used() { stat -f -c '%c %d' "$mnt" | { read -r all free; echo $((all - free)); }; }
(cd "$mnt/dir" && touch {1..500} && rm {1..500})
expect_soon 3 inodes_used
