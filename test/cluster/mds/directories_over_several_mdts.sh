# Three MDTs: a directory's names are on one or on several, and move to others while programs work in it and an MDT is killed.
# Everything answered is there, and tfs fsck finds nothing.
. "$ROOT/test/cluster/lib.sh"
short_form_without all # It needs much CPU time.
up_options=(--mdts 3)
other=$WORK/other
chmod 755 "$WORK"
start_cluster 1 "$mnt" "$other"

mdts() { "$tfs" getdirstripe --json "$1" | python3 -c 'import json, sys; print(*json.load(sys.stdin)[0]["mdts"])'; }
"$tfs" mkdir -i 1 "$mnt/one"
"$tfs" mkdir -i 2 -c -1 "$mnt/all"
"$tfs" mkdir -i 0,2 "$mnt/two"
expect 1 mdts "$other/one"
expect "2 0 1" mdts "$other/all"
expect "0 2" mdts "$other/two"
expect 1 "$tfs" getdirstripe -m "$other/one"
said=$("$tfs" mkdir -i 7 "$mnt/none" 2>&1) && fail "there is no MDT 7"
[[ $said == *"no such MDT"* ]] || fail "said: $said"
said=$("$tfs" mkdir -c 4 "$mnt/four" 2>&1) && fail "there are not four MDTs"
[[ $said == *"only 3 MDTs are active"* ]] || fail "said: $said"
rmdir "$mnt/four"

# Directories at the top are spread by themselves, and what is below stays with them.
mkdir -p "$mnt"/spread{1,2,3}/below
spread() { for each in "$other"/spread?"$1"; do mdts "$each"; done; }
expect "0 1 2" echo $(spread "" | sort)
expect "$(spread "")" spread /below
rm -r "$mnt"/spread?
# In a burst, some mkdir meets a cross-MDT transaction that has not ended, and tries again. It keeps its turn.
mkdir -p "$mnt"/burst{1..60}/below
count_by_mdt() { "$tfs" getdirstripe -m "$other"/burst* | sort | uniq -c | awk '{print $1}' | xargs; }
expect "20 20 20" count_by_mdt
rm -r "$mnt"/burst*

# What is used is counted on all of them.
"$tfs" setquota -u 12345 -I 100 "$mnt"
for i in $(seq 12); do mkdir "$mnt/all/mine$i"; done
chown 12345 "$mnt"/all/mine*
used() { "$tfs" quota -u 12345 --json "$mnt" | python3 -c 'import json, sys; each = json.load(sys.stdin)[0]["inodes"]; print(each["used"], each["hard_limit"])'; }
expect "12 100" used
chmod 777 "$mnt/all"
"$tfs" setquota -u 12345 -I 12 "$mnt"
one_more() { setpriv --reuid=12345 --regid=12345 --clear-groups mkdir "$mnt/all/more" 2>said && rmdir "$mnt/all/more"; }
no_more() { ! one_more && grep -qi "quota exceeded" said; }
until_true 60 no_more
rmdir "$mnt/all/mine7"
until_true 60 one_more
rmdir "$other"/all/mine*

# What is made inherits, wherever it is.
chmod 2775 "$other/all"
chgrp 12345 "$other/all"
mkdir "$mnt"/all/d{1..20}
expect "12345 2755" sh -c "stat -c '%g %a' '$other'/all/d* | sort -u"
expect 22 stat -c %h "$other/all"
expect 20 sh -c "ls '$other/all' | wc -l"
rmdir "$mnt/all" 2>/dev/null && fail "a full directory was removed"

# Moved to another MDT, and over several, while names come and go and one of the MDTs dies.
python3 - "$other/one" "$WORK" <<'EOF' &
# Makes, finds, moves and removes names; every call has to succeed. Ends when there is a file `enough`.
import os, sys
top, work = sys.argv[1:]
turn = 0
while not os.path.exists(f"{work}/enough"):
    turn += 1
    for i in range(20):
        with open(f"{top}/{turn}.{i}", "x") as file:
            file.write(str(turn))
    os.mkdir(f"{top}/{turn}")
    for i in range(0, 20, 2):
        os.rename(f"{top}/{turn}.{i}", f"{top}/{turn}/{i}")
    names = set(os.listdir(top))
    assert {f"{turn}.{i}" for i in range(1, 20, 2)} <= names, "names are missing"
    if turn % 2:
        for i in range(1, 20, 2):
            os.unlink(f"{top}/{turn}.{i}")
with open(f"{work}/turns", "w") as file:
    file.write(str(turn))
EOF
worker=$!
for round in $(seq "$(by_form 1 3)"); do
  for to in "-m 2" "-m 0 -c -1" "-m 1"; do
    if [ "$to" = "-m 2" ]; then (minicluster kill "mdt$((round % 2 + 1))"; minicluster start "mdt$((round % 2 + 1))") >/dev/null & fi
    "$tfs" migrate -d $to "$mnt/one" || fail "tfs migrate $to"
    [ "$to" != "-m 2" ] || wait $! || fail "the MDT could not be killed and restarted"
  done
done
expect 1 mdts "$mnt/one"
touch "$WORK/enough"
wait "$worker" || fail "a program got an error"
python3 - "$mnt/one" "$(cat "$WORK/turns")" <<'EOF'
import os, sys
top, turns = sys.argv[1], int(sys.argv[2])
wanted = {str(turn) for turn in range(1, turns + 1)}
wanted |= {f"{turn}.{i}" for turn in range(2, turns + 1, 2) for i in range(1, 20, 2)}
found = os.listdir(top)
assert len(found) == len(set(found)) and set(found) == wanted, (len(found), len(wanted), set(found) ^ wanted)
for turn in range(1, turns + 1):
    assert len(os.listdir(f"{top}/{turn}")) == 10
EOF
"$tfs" fsck "$mnt" || fail "tfs fsck found something"

# Also what is below, and gone altogether in the end.
"$tfs" migrate -m 2 "$mnt/one"
expect 2 mdts "$(find "$mnt/one" -mindepth 1 -type d | head -n 1)"
rm -r "$other"/{one,two,all}
expect "" ls -A "$mnt"

# An MDT from an old copy has forgotten what others know of.
minicluster stop mdt1
cp -a "$cluster/mdt1" "$WORK/copy"
minicluster start mdt1
"$tfs" mkdir -i 1 "$mnt/later"
minicluster stop mdt1
rm -r "$cluster/mdt1"
cp -a "$WORK/copy" "$cluster/mdt1"
minicluster start mdt1
"$tfs" fsck "$mnt" >"$WORK/out" && fail "it is content: $(cat "$WORK/out")"
grep -q "and its entry in directory 1 do not refer to each other (one of them is on MDT0001)" "$WORK/out" || fail "$(cat "$WORK/out")"
