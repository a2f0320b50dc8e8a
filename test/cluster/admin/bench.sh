# tools/bench measures trainfs beside others, goes on with earlier results, and leaves nothing behind.
. "$ROOT/test/cluster/lib.sh"
[ -e /dev/fuse ] || skip "there is no /dev/fuse"
measure() { "$ROOT/tools/bench" --rows basic --turns 1 --scale 0.01 --dir "$WORK/bench" --results "$WORK/results" "$@"; }

measure --only trainfs,bare >"$WORK/out" || fail "it failed: $(tail -n 20 "$WORK/results.log")"
for row in seq_read_1_cold_client create_empty_x4 cpu_per_gb_read mmap_read_cold_client one_file_write_4_fsync; do
  grep -Eq "^\| $row .*\| +[0-9.,]+ \|" "$WORK/out" || fail "$row was not measured: $(cat "$WORK/out")"
done
measure --only local --docs "$WORK" >"$WORK/out"
grep -q "trainfs 1, bare 1, local 1" "$WORK/speed.md" || fail "the earlier results are gone: $(cat "$WORK/speed.md")"
grep -Eq "seq_write_fsync .* trainfs : local .* (met|missed) " "$WORK/speed.md" || fail "no target is judged"
grep -Eq "mmap_read_cold_client .* (met|missed) " "$WORK/speed.md" || fail "mappings are not judged"
grep -q "cpu_per_gb_read" "$WORK/speed.svg" || fail "nothing is drawn"
# --page replaces the generated tables of the manual's page, and keeps the text around them.
hand_written() { sed '/<!-- begin bench:/,/<!-- end bench:/d' "$1"; }
cp "$ROOT/docs/contributors/benchmarks.md" "$WORK/page.md"
"$ROOT/tools/bench" --show "$WORK/results" --page "$WORK/page.md" >"$WORK/out" || fail "--page failed"
grep -q "trainfs 1, bare 1, local 1" "$WORK/page.md" || fail "the page was not updated"
cmp <(hand_written "$ROOT/docs/contributors/benchmarks.md") <(hand_written "$WORK/page.md") || fail "--page changed hand-written text"
measure --only local --page "$WORK/speed.md" 2>"$WORK/err" && fail "--page accepted a file without markers"
grep -q "needs one line <!-- begin bench:network -->" "$WORK/err" || fail "it said: $(cat "$WORK/err")"
measure --only nosuch 2>"$WORK/err" && fail "it measured what there is not"
grep -q "unknown system nosuch; choose from: trainfs, " "$WORK/err" || fail "it said: $(cat "$WORK/err")"
if [ "$TRAINFS_FORM" = full ]; then
  "$ROOT/tools/bench" --keys --rows seq_read_1_cold_client --minutes 0.001 --scale 0.01 --dir "$WORK/bench" \
    --results "$WORK/keys" >"$WORK/out" || fail "--keys failed: $(tail -n 20 "$WORK/keys.log")"
  for floor in 0.95 0.5; do
    grep -Eq "^\| seq_read_1_cold_client +\| +1 \|.* $floor \| +(met|missed) " "$WORK/out" || fail "--keys printed: $(cat "$WORK/out")"
  done
fi
expect "" ls "$WORK/bench"
"$build/test/bench/micro" --benchmark_min_time=0.001 >"$WORK/out" || fail "micro: $(cat "$WORK/out")"
"$build/test/bench/parity-codec" --benchmark_min_time=0.001 >>"$WORK/out" || fail "parity-codec: $(cat "$WORK/out")"
grep "ERROR" "$WORK/out" && fail "not all could be measured"
grep "$WORK" /proc/self/mountinfo && fail "something is still mounted"
true
