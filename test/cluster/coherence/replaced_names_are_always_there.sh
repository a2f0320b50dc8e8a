# A file and a symbolic link are replaced by rename all the time, as checkpoints' "latest" are: who opens them, on this mount
# or another, always gets an old one or a new one, whole. (Some opens in a hundred were refused with ESTALE.) What was
# replaced is gone afterwards.
. "$ROOT/test/cluster/lib.sh"
a=$WORK/a b=$WORK/b
start_cluster 1 "$a" "$b"
cat >replace.py <<'PYTHON'
"""replace.py DIRECTORY: until its input ends."""
import itertools, os, select, sys
os.chdir(sys.argv[1])
for number in itertools.count():
    with open("new", "w") as file:
        file.write(f"{number}\n" * 1000)
    os.rename("new", "file")
    os.symlink("file", "new")
    os.rename("new", "latest")
    if number == 0:
        print(flush=True)
    if select.select([sys.stdin], [], [], 0)[0]:
        break
print(number)
PYTHON
cat >read.py <<'PYTHON'
"""read.py DIRECTORY SECONDS: opens, and looks at, the file by both names."""
import os, sys, time
os.chdir(sys.argv[1])
end, opens, number = time.monotonic() + float(sys.argv[2]), 0, 0
while time.monotonic() < end or (number <= 20 and time.monotonic() < end + 120):  # A busy disk slows the writer.
    for name in "file", "latest":
        with open(name) as file:
            lines = file.read().splitlines()
        assert len(lines) == 1000 and len(set(lines)) == 1, f"{len(lines)} lines, {len(set(lines))} different ones"
        os.stat(name)
        opens, number = opens + 1, int(lines[0])
    os.readlink("latest")
print(opens)
PYTHON
coproc python3 replace.py "$a"
read -r -t 60 <&"${COPROC[0]}" || fail "nothing was made"
readers=()
for mount in "$a" "$a" "$b" "$b"; do python3 read.py "$mount" "${SECONDS_OF_READERS:-$(by_form 3 10)}" & readers+=($!); done
for reader in "${readers[@]}"; do wait "$reader" || fail "a reader: see above"; done
echo >&"${COPROC[1]}"
read -r -t 60 replaced <&"${COPROC[0]}" || fail "the writer has failed"
echo "$replaced times replaced"
[ "$replaced" -gt 20 ] || fail "it was hardly ever replaced"
objects() { find "$cluster/ost0/objects" -type f | wc -l; }
one_object() { [ "$(objects)" = 1 ]; }
until_true 60 one_object
