# tfs migrate --parity, a directory's setting and a tier rule encode large files, which then take half the space. Small
# files stay replicated, a code needs enough nodes, and a removal frees all fragments.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without manager # It starts one halfway.
short_form_without mds-replicas # More servers would slow the short form down.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
start_nodes 7

echo "-- a file with two snapshots takes 1.5 times its size"
size=$(($(by_form 16 256) * mib))
put $size data/file
touch -d '2020-01-02 03:04:05' "$mnt/data/file"
for name in one two; do "$tfs" snapshot create "$mnt/data" $name >/dev/null; done
identity() { stat -c '%i %s %h %a %y' "$mnt/data/file"; }
before=$(identity)
expect none code_of data/file
within "with copies" "$(stored_bytes)" $size 299 310
encode data/file
within "with parity" "$(stored_bytes)" $size 149 152
expect "$before" identity
parity_is_right data/file
expect 6 count_lines . <(osts_of "$mnt/data/file")
reads_back data/file
for name in one two; do
  expect 4+2 code_of data/.snapshots/$name/file
  cmp "$mnt/data/.snapshots/$name/file" "$WORK/model/data/file"
  "$tfs" snapshot delete "$mnt/data" $name
done

echo "-- sizes at the borders of blocks, units and rows"
for extra in $(by_form "1 $((4 * mib - 1))" "0 1 65535 65536 65537 $((mib - 1)) $mib $((mib + 1)) $((4 * mib - 1))"); do
  put_encoded $((16 * mib + extra)) border
  parity_is_right border
  check_reads borders border
  check_reads read border
  rm "$mnt/border" "$WORK/model/border"
done

echo "-- small files and encoded ones are skipped"
put 0 data/empty
put_at $((16 * mib - 2)) 1 data/small
layout=$(layout_of "$mnt/data/file")
expect "0 3 0" summary --parity 4+2 "$mnt/data"
expect "$layout" layout_of "$mnt/data/file"
expect none code_of data/small

echo "-- getstripe, find and du"
json_of() { python3 -c 'import json, sys; value = json.load(sys.stdin); print(eval(sys.argv[1]))' "$1"; }
stripe_field() { "$tfs" getstripe --json "$mnt/$2" | json_of "value[0]['$1']"; } # KEY NAME
expect 4+2 stripe_field parity data/file
expect None stripe_field parity data/small
expect "$mnt/data/file" "$tfs" find "$mnt/data" -type f --parity 4+2
expect "" "$tfs" find "$mnt/data" -type f --parity 6+3
expect "$mnt/data/small" "$tfs" find "$mnt/data" -type f -size +1 --parity none
expect "$mnt/data/file" "$tfs" find "$mnt/data" -type f -size +16777215 -ost "$(holders data/file 5)"
within "allocated" "$(du -B1 "$mnt/data/file" | cut -f1)" $size 100 101
du_field() { "$tfs" du --parity --json "$mnt/data" | json_of "value[0]['$1']"; } # KEY
expect 1 du_field encoded_files
expect 2 du_field small_files
within "saved" "$(du_field saved_bytes)" $size 149 151

echo "-- the space of a sparse file follows its data"
gib=$(by_form 16 1024)
count_fragments() { all_fragments | wc -l; }
expect_soon 6 count_fragments
before=$(stored_bytes)
head -c 4M /dev/urandom >piece
offsets_mib=(0 64 4096 $((gib * 512)) $((gib * 1024 - 4)))
for offset in "${offsets_mib[@]}"; do dd if=piece of="$mnt/sparse" bs=1M seek="$offset" conv=notrunc,fsync status=none; done
timeout "$(scaled 120)" "$tfs" migrate -q --parity 4+2 "$mnt/sparse"
expect 4+2 code_of sparse
has_no_replica() { [[ $(stored_parts sparse) != -1* ]]; }
until_true 60 has_no_replica
# The end of each fragment can take a block, and so can its table.
within "sparse" $(($(stored_bytes) - before)) $((30 * mib + $(object_count "$mnt/sparse") * 131072)) 1 100
for offset in "${offsets_mib[@]}"; do cmp -n 4M -i "0:${offset}M" piece "$mnt/sparse"; done
cmp -n 8M -i 0:4M /dev/zero "$mnt/sparse"
expect $((64 * mib)) python3 -c 'import os, sys; print(os.lseek(os.open(sys.argv[1], 0), 4 << 20, os.SEEK_DATA))' "$mnt/sparse"
rm "$mnt/sparse"
truncate -s 64M "$mnt/hole"
expect "1 0 0" summary --parity 4+2 "$mnt/hole"
expect 8 stat -c %b "$mnt/hole" # One block of 4 KiB
rm "$mnt/hole"

echo "-- refusals"
put 18M wide
fails_with "10 nodes" "$tfs" migrate --parity 6+3 "$mnt/wide"
fails_with "4+2" "$tfs" migrate --parity 5+1 "$mnt/wide"
exec 3>>"$mnt/wide"
echo more | tee -a "$WORK/model/wide" >&3
fails_with "writing" "$tfs" migrate --parity 4+2 "$mnt/wide"
exec 3>&-
await_replicated wide

echo "-- 6+3 on ten nodes, with three of them down"
minicluster up --osts 10 >/dev/null
has_ten_osts() { [ "$("$tfs" osts "$mnt" | count_lines ' ACTIVE')" = 10 ]; }
until_true 60 has_ten_osts
expect "1 0 0" summary --parity 6+3 "$mnt/wide"
await_encoded wide 6+3
parity_is_right wide 6+3
read -ra down <<<"$(holders wide 0 3 5)"
take_down "${down[@]}"
check_reads read wide
bring_up "${down[@]}"
await_healthy

echo "-- the manager encodes by a directory's setting, and by a tier rule"
mkdir "$mnt/cold" "$mnt/ruled"
"$tfs" setstripe --parity 4+2 "$mnt/cold"
expect 4+2 code_of cold
expect none code_of ruled
"$tfs" pool new all "$mnt"
"$tfs" pool add all "OST[0-6]" "$mnt"
put 16M cold/sub/file
put 1M cold/small
put 16M plain
expect none code_of cold/sub/file
expect 4+2 stripe_field parity_when_cold cold/sub/file
"$tfs" set_param parity-after=1 "$mnt"
minicluster start manager0
await_encoded cold/sub/file
printf '[tiers]\nhot = "all"\n[[rule]]\npath = "/ruled"\ntier = "hot"\nparity = "4+2"\n' >rules.toml
"$tfs" tier load rules.toml "$mnt"
put 16M ruled/file
await_encoded ruled/file
for name in cold/small plain; do expect none code_of $name; done

echo "-- a removal frees all fragments"
all_reads_back
fsck_is_clean
find "$mnt" -type f -delete
until_true 60 no_objects
