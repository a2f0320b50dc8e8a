# trainfs-mds --check is for stores that may be damaged: whatever is overwritten in one, it ends by itself and says what it found.
# (It followed damaged pages with LMDB, and one time in six that was a crash.) TRAINFS_DAMAGED_STORES of them.
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It damages or replaces the only copy of a target.
start_cluster 1
seeded
(cd "$mnt" && mkdir d{1..5} && touch d{1..5}/{1..60} && setfattr -n user.long -v "$(seq 3000)" d{1..5})
minicluster down
cp -a --sparse=always "$cluster/mds0" "$WORK/damaged"
python3 - "$build/src/mds/trainfs-mds" "$WORK/damaged" "$seed" "${TRAINFS_DAMAGED_STORES:-$(by_form 30 60)}" <<'PYTHON'
import pathlib, random, re, subprocess, sys
mds, target, seed, rounds = sys.argv[1:]
random.seed(seed)
store, checkpoint = (pathlib.Path(target, "mdt", name) for name in ("data.mdb", "checkpoint"))
good_store, good_checkpoint = store.read_bytes(), checkpoint.read_bytes()
pages = [at for at in range(0, len(good_store), 4096) if any(good_store[at:at + 16])]
named = 0
for round in range(int(rounds)):
    damaged = bytearray(good_store)
    reach = random.choice([64, 4096])  # heads of pages, or all of them
    for page in random.choices(pages[2:], k=len(pages) // random.choice([2, 8, 32])):
        damaged[page + random.randrange(reach)] = random.randrange(256)
    store.write_bytes(damaged)
    checkpoint.write_bytes(good_checkpoint)
    done = subprocess.run([mds, "--check", target], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60)
    said = done.stdout.decode(errors="replace")
    assert done.returncode in (0, 1), (round, done.returncode, said)
    assert target in said or re.search(r"\d+ records, \d+ problems", said), (round, said)
    named += bool(re.search(r"data.mdb: page \d+ ", said))
print(f"a page was named in {named} of {rounds}")
assert named > 0
PYTHON
