# With any two OSTs down, or with one that stalls, every way to read an encoded file gives the right bytes, and a
# sequential read fetches little more than the file. With three down a read waits, and with three fragments lost it fails.
# Sanitized: many threads share the rows that a client decodes.
# Time limit: 1200 s
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas manager # More servers would slow the short form down.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
seeded
start_nodes 7
source=$(cluster_source)
size=$((24 * mib - 4321))
put_encoded $size file
# These end at the borders of blocks and rows.
read -ra extras <<<"$(by_form 1 "0 1 65535 65537 $((4 * mib - 1))")"
for extra in "${extras[@]}"; do put_encoded $((16 * mib + extra)) "border$extra"; done

# read_cold: a new client reads the file from start to end. It sets `fetched` and `decoded`.
read_cold() {
  minicluster remount "$mnt"
  check_reads read file
  fetched=$(counter "$mnt" bytes.fetched) decoded=$(counter "$mnt" parity_decoded_bytes)
}
read_in_other_ways() {
  check_reads mmap file
  check_reads borders file
  check_reads threads file --seed "$seed" --reads "$(by_form 4 16)"
  check_reads library file --source "$source"
  for extra in "${extras[@]}"; do check_reads borders "border$extra"; done
}

echo "-- healthy"
for _ in 1 2 3; do # On a busy machine, a slow reply can make the client decode.
  read_cold
  [ "$decoded" != 0 ] || break
done
expect 0 echo "$decoded"
within "fetched" "$fetched" $size 100 102
within "fetched from groups" "$(counter "$mnt" parity_fetched_bytes)" $size 99 102
read_in_other_ways

pairs=("$(holders file 0 3)" "$(holders file 1 4)")
if [ "$TRAINFS_FORM" = full ]; then
  pairs=()
  for first in {0..5}; do
    for second in $(seq $((first + 1)) 6); do pairs+=("$first $second"); done
  done
fi
data_holders=" $(holders file 0 1 2 3) "
for pair in "${pairs[@]}"; do
  echo "-- without OSTs $pair"
  read -ra down <<<"$pair"
  lost_units=0
  for index in "${down[@]}"; do [[ $data_holders != *" $index "* ]] || lost_units=$((lost_units + 1)); done
  take_down "${down[@]}"
  read_in_other_ways # These begin before the MDS has noticed.
  await_offline "${down[@]}"
  read_cold
  within "fetched" "$fetched" $size 99 110
  within "decoded" "$decoded" $size $((24 * lost_units)) 110
  bring_up "${down[@]}"
  await_healthy
done

echo "-- one OST stalls under random readers"
minicluster remount "$mnt"
threads=$(by_form 64 256) reads=8
freeze "ost$(holders file 2)"
check_reads blocks file --seed "$seed" --threads "$threads" --reads $reads
# A quarter of the reads cost four blocks each.
within "fetched" "$(counter "$mnt" bytes.fetched)" $((threads * reads * 65536)) 10 300
(($(counter "$mnt" parity_decoded_bytes) > 0)) || fail "the client has decoded nothing"
peak_kib=$(awk '$1 == "VmHWM:" { print $2 }' "/proc/$(minicluster pid client0)/status")
[ -n "${TRAINFS_SANITIZER:-}" ] || ((peak_kib < 512 << 10)) || fail "the client has used $peak_kib KiB"
thaw
await_healthy

echo "-- with three OSTs down, a read waits"
minicluster remount "$mnt" # The random readers may have cached the whole file.
read -ra down <<<"$(holders file 0 1 4)"
take_down "${down[@]}"
check_reads read file &
reader=$!
await_offline "${down[@]}"
has_group_in unavailable || fail "no group is unavailable: $(group_states)"
kill -0 $reader || fail "the read has not waited"
bring_up "${down[2]}"
wait $reader || fail "the read has failed"

echo "-- with three fragments lost, a read fails"
take_down "${down[2]}"
for number in 0 1 4; do rm "$(fragment_file file $number)"; done
bring_up "${down[@]}"
expect_soon healthy group_states
minicluster remount "$mnt"
expect 192 check_reads errors file # The blocks of fragments 0 and 1
fails_with "Input/output error" check_reads read file
fails_with "Input/output error" check_reads library file --source "$source"
