# The training rows of tools/bench run, count the client's requests, detect wrong data, and are judged by their floors.
# Full only: it installs 1.5 GB of packages from PyPI.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/python_packages.sh
. "$ROOT/test/lib/harness/python_packages.sh"
[ -e /dev/fuse ] || skip "there is no /dev/fuse"
need_python_packages
bench() { "$ROOT/tools/bench" --scale 0.01 --dir "$WORK/bench" --data "$WORK/data" "$@" >"$WORK/out" 2>"$WORK/err"; }
has() { grep -Eq "$1" "${2:-$WORK/out}" || fail "no line matches '$1': $(cat "${2:-$WORK/out}")"; }

bench --turns 1 --only trainfs-network --rows 'training,small_epoch*' --results "$WORK/results" ||
  fail "$(cat "$WORK/err"; tail -n 20 "$WORK/results.log")"
! grep -q small_create_write_100k "$WORK/out" || fail "it reported a row that was not selected"
# A cold client must fetch each byte of these rows at least once.
has '^\| numpy_load_60mb +\| +file (\|[ 0-9.,/]+){3}\| +[1-9][0-9.]* / [0-9.]+ \| +[1-9][0-9,]* \|$'
has '^\| small_epoch1_cold_client \+ small_epoch2_warm_client +\| +1.1 \| +[1-9][0-9.]* \| +(met|missed) \|$'

# Add a peer that is 1.25 times slower in every row, and give one row a known number of fetched bytes.
python3 - "$WORK/results" <<'END'
import json, sys
with open(sys.argv[1]) as file:
    results = json.load(file)
ours = results["turns"][0]["rows"]
theirs = {name: {**row, "value": row["value"] / 1.25} for name, row in ours.items()}
for row in theirs.values():
    del row["counts"]
results["turns"].append({"system": "moosefs", "rows": theirs})
for epoch in ours["webdataset_shards"]["counts"]:
    epoch["fetched_bytes"] = ours["webdataset_shards"]["used_bytes"]
with open(sys.argv[1], "w") as file:
    json.dump(results, file)
END
cp "$ROOT/docs/contributors/benchmarks.md" "$WORK/page.md"
printf '<!-- %s bench:floors -->\n' begin end >>"$WORK/page.md" # The manual's page has no verdicts.
bench --show "$WORK/results" --page "$WORK/page.md" || fail "$(cat "$WORK/err")"
for file in "$WORK/out" "$WORK/page.md"; do
  has '^\| numpy_load_140mb +\| +1.3 \| +1.25 \| +missed \|$' "$file"
  has '^\| jpeg_image_folder +\| +1.15 \| +1.25 \| +met \|$' "$file"
  has '^\| geometric mean of training rows +\| +1.5 \| +1.25 \| +missed \|$' "$file"
  has '^\| webdataset_shards +\| +1.1 \| +2.00 \| +missed \|$' "$file"
done

# The next command reuses the data set, and its workers must notice that it has changed.
tokens=$(echo "$WORK"/data/mapped_tokens-*/tokens.bin)
size=$(stat -c %s "$tokens")
head -c "$size" /dev/zero >"$tokens"
! bench --quick --only local --rows mapped_tokens || fail "wrong data was accepted"
has 'mapped_tokens: wrong data: tokens.bin at offset' "$WORK"/bench/quick-*.log
rm "$WORK"/bench/quick-*.log

! bench --quick --rows nosuch || fail "an unknown row was accepted"
has 'unknown row nosuch; choose from: basic, training, ' "$WORK/err"
expect "" ls "$WORK/bench"
! grep "$WORK" /proc/self/mountinfo || fail "something is still mounted"
