# What tfs pack makes of everyday trees and of JSONL corpora: warnings, --strict, labels, pairs and rows.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"

refused() { # STATUS WORDS ARGUMENT...
  local status=0
  "$tfs" pack "${@:3}" >result 2>said || status=$?
  { [ $status = "$1" ] && grep -q -- "$2" said; } || fail "${*:3}: status $status: $(cat said)"
}
make_files() { # each contains its path
  local path
  for path; do mkdir -p "${path%/*}" && echo "$path" >"$path"; done
}
number() { grep -oP "\"$1\": ?\K[0-9]+" result; }
kinds() { grep -oP '"kind": ?"\K\w+' result | xargs; }
members() { cat out/shard-*.tar | tar -tif - | xargs; }
packs() { # SAMPLES OPTION... SOURCE: into `out`, without a warning
  rm -rf out
  "$tfs" pack --strict --json --no-shuffle "${@:2}" out >result 2>said || fail "${*:2}: $(cat said)"
  expect "$1" number samples
  "$tfs" pack --verify -q "${@:2}" out
}
warns() { # SAMPLES KIND OPTION SOURCE
  rm -rf out
  refused 22 "$3" --strict --json "$4" out
  grep -q "\"$2\"" result || fail "$4: --strict has printed: $(cat result)"
  [ ! -e out ] || fail "$4: --strict has left a directory"
  "$tfs" pack --json "$4" out >result 2>said
  expect "$1" number samples
  { grep -q -- "$3" said && grep -q "\"$2\".*\"$3\"" result; } || fail "$4: $(cat said result)"
}

echo "-- without options, the fingerprints are those of release 0.2.0"
mkdir -p fixed/.h
for path in fixed/{a.1.jpg,a.2.jpg,.h/b.jpg,c.jsonl,README}; do
  echo x >"$path" && chmod 644 "$path" && touch -d @1000000000 "$path"
done
"$tfs" pack -q fixed out 2>/dev/null
expect "dd2f159a1476709a fe68b29ada9affd9" sh -c "grep -oE '[0-9a-f]{16}' out/index.json | xargs"

echo "-- dots"
make_files dots/{cat,dog}.{1,2}.jpg unique/{a.x1,b.x2,c.x3}.jpg meant/{1,2}.{jpg,seg.png}
warns 2 dotted_names --key-end dots
warns 3 dotted_names --key-end unique
packs 2 meant
packs 2 --key-end first-dot --incomplete keep dots
packs 4 --key-end last-dot dots
expect "cat_1.jpg cat_2.jpg dog_1.jpg dog_2.jpg" members
echo other >dots/cat.1.jpg
refused 74 "cat.1.jpg: it differs" --verify --key-end last-dot dots out
make_files dots/cat_1.txt
refused 22 "would both be stored as cat_1" --key-end last-dot dots never

echo "-- linked and hidden directories"
make_files linked/cat/1.jpg elsewhere/{1,2}.jpg hidden/cat/{1.jpg,.ipynb_checkpoints/1-checkpoint.jpg}
ln -s ../elsewhere linked/dog
ln -s cat linked/alias
ln -s .. linked/up
ln -s . elsewhere/loop
warns 1 linked_dirs --linked-dirs linked
packs 1 --linked-dirs skip linked
refused 22 "alias (and 1 more) gives no samples" --strict --json --linked-dirs follow linked never
expect repeated_dirs kinds
rm -r out
"$tfs" pack --json --no-shuffle --linked-dirs follow linked out >result 2>said
expect "cat/1.jpg dog/1.jpg dog/2.jpg" members
expect 3 number skipped_files
rm linked/alias elsewhere/loop
packs 3 --linked-dirs follow linked
warns 2 hidden_dirs --hidden-dirs hidden
packs 2 --hidden-dirs keep hidden
packs 1 --hidden-dirs skip hidden

echo "-- classes"
make_files pets/train/dog/1.jpg pets/{train,val}/cat/1.jpg pets/README.md
warns 4 incomplete_samples --incomplete pets
packs 3 --classes top pets
expect "train val 0 0 1" sh -c "{ cat out/classes.txt; tar -xf out/shard-000000.tar -O --wildcards '*.cls' | fold -w1; } | xargs"
packs 3 --classes parent -c zstd pets
expect "cat dog 0 1 0" sh -c "{ cat out/classes.txt; tar -xf out/shard-000000.tar -O --wildcards '*.cls' | fold -w1; } | xargs"
refused 22 "two class folders" --classes top pets/val never
make_files listed/{cat,dog}/1.jpg listed/annotations/list.csv
packs 2 --classes top --incomplete aside listed
expect "cat dog 0 1" sh -c "{ cat out/classes.txt; tar -xf out/shard-000000.tar -O --wildcards '*.cls' | fold -w1; } | xargs"
expect annotations/list.csv tar -tf out/extra-000000.tar

echo "-- pairs"
make_files yolo/images/train/{1,2}.png yolo/labels/train/{1,2}.txt yolo/masks/train/{1,2}.png
warns 6 unpaired_dirs --pair yolo
packs 2 --pair images,labels,masks yolo
expect "$(echo images/train/{1,2}.{masks.png,png,txt})" members
expect yolo/masks/train/2.png tar -xf out/shard-000000.tar -O images/train/2.masks.png
refused 2 "folder called label" --pair images,label yolo never
refused 4 "--pair must" --pair images yolo never
make_files noted/images/{{1,2}.jpg,README.txt} noted/labels/{1,2}.txt noted/masks/1_mask.jpg
refused 2 "no file in masks has a partner" --pair images,labels,masks noted never
rm -r noted/masks
packs 2 --pair images,labels --incomplete aside noted
expect "$(echo images/{1,2}.{jpg,txt})" members

echo "-- rows"
rows() { seq -f '{"n": %g}' "$@"; }
stored_rows() { cat "$1"/shard-*.tar | tar -xiOf - | sed 's/}/}\n/g'; }
mkdir corpus broken
{ printf '\xef\xbb\xbf' && rows 1 99 | sed 's/$/\r\n/' && rows 100 100 | tr -d '\n'; } >corpus/a.jsonl
{ rows 101 150 | gzip && rows 151 200 | gzip; } >corpus/b.jsonl.gz
{ rows 201 250 | zstd -q && rows 251 300 | zstd -q; } >corpus/c.jsonl.zst
touch corpus/{d.jsonl,README.md}
warns 5 jsonl_files --jsonl corpus
packs 100 --jsonl rows corpus/b.jsonl.gz
packs 300 --jsonl rows -c zstd corpus
packs 300 --jsonl rows -s 64K corpus
expect "5 1" echo "$(number shards)" "$(number extra_files)"
expect "$(rows 1 300)" stored_rows out
expect a.jsonl/000000001.json sh -c 'tar -tf out/shard-000000-000000.tar | sed -n 2p'
expect "" find out -name '.partial.*'
"$tfs" pack --json --jsonl rows -s 64K corpus out >result 2>/dev/null
expect 5 number resumed_shards
refused 17 "other options" --jsonl rows corpus out
refused 4 "--seed does not apply" --jsonl rows --seed 1 corpus never

echo "-- rows: resumption in the middle of a compressed file"
strace -f -qq -o /dev/null -P "$WORK/resumed/.partial.shard-000000-000002.idx" -e trace=write -e inject=write:signal=KILL \
  "$tfs" pack --jsonl rows -s 64K corpus "$WORK/resumed" 2>/dev/null && fail "it was not killed"
"$tfs" pack --json --jsonl rows -s 64K corpus resumed >result 2>/dev/null
expect 2 number resumed_shards
diff -r out resumed
rows 301 301 >corpus/d.jsonl
refused 74 "d.jsonl: it is not in the shards" --verify --jsonl rows corpus out

echo "-- rows: several groups"
mkdir groups
rows 1 2 | sed "s/: /:$(printf '%40000s' '')/" | tee groups/{a,b}.jsonl >groups/c.jsonl
echo '{' >>groups/b.jsonl
refused 74 "b.jsonl: line 3 is not" --jsonl rows -s 64K groups grouped
sed -i '$d' groups/b.jsonl
"$tfs" pack --json --jsonl rows -s 64K groups grouped >result
expect "6 2" echo "$(number samples)" "$(number resumed_shards)"
rows 1 1 >groups/d.jsonl
refused 17 "other files" --jsonl rows -s 64K groups grouped

echo "-- rows: bad input"
printf '{}\n\n{"a":\n{}\n' | gzip >broken/line.jsonl.gz
refused 74 "line.jsonl.gz: line 3 is not" --jsonl rows broken/line.jsonl.gz failed
for name in b.jsonl.gz c.jsonl.zst; do
  head -c -1 corpus/$name >broken/$name
  refused 74 "$name: it is truncated" --jsonl rows broken/$name failed
  cp corpus/a.jsonl broken/$name
  refused 74 "$name: cannot decompress" --jsonl rows broken/$name failed
done
[ ! -e failed/index.json ] || fail "a failed command has written a manifest"
mkdir -p mixed/.tfs-index
rows 1 2 | tee mixed/{a.jsonl,.tfs-index/corpus.json} >mixed/b.json
ln -s missing mixed/c.jsonl
refused 22 "b.json gives no samples" --strict --json --jsonl rows mixed never
expect "unread_rows broken_links" kinds
touch corpus/e.jsonl.xz
refused 22 "e.jsonl.xz gives no samples" --strict --jsonl rows corpus never
gzip -k corpus/a.jsonl
refused 22 "would both be stored as a.jsonl" --jsonl rows corpus never

echo "-- corpora under other names"
mkdir c4 tables
rows 1 3 | gzip >c4/train.0.json.gz
rows 4 6 | zstd -q >c4/train.1.json.zst
warns 1 jsonl_files --jsonl c4
packs 6 --jsonl rows c4
expect "$(rows 1 6)" stored_rows out
rows 7 8 >c4/val.json
warns 1 jsonl_files --jsonl c4/val.json
refused 22 "val.json gives no samples.*--suffix" --strict --jsonl rows c4 never
packs 8 --jsonl rows --suffix json c4
packs 2 --jsonl rows 'c4/val*'
refused 4 "--suffix needs --jsonl rows" --suffix json c4 never
touch tables/{1,2}.parquet
warns 2 corpus_files --jsonl tables
touch tables/{1,2}.jpg
rows 1 2 | gzip | tee tables/1.json.gz >tables/2.json.gz
packs 2 tables
for each in '[{}, {}]:one JSON array' '[\n{}\n]:one JSON array' '{}\r{}\r:end in CR' '{\n}:indented'; do
  printf %b "${each%:*}" | gzip >broken/other.json.gz
  refused 74 "other.json.gz: .*${each#*:}" --jsonl rows broken/other.json.gz failed
done
echo '[{}, {}]' >broken/array.jsonl
refused 22 "one JSON array, and gives one sample" --strict --jsonl rows broken/array.jsonl failed

echo "-- patterns and lists"
packs 2 --classes top 'pets/train/*/*.jpg'
packs 3 pets/{val,train} 'pets/**/cat/?.jpg'
expect "train/cat/1.jpg train/dog/1.jpg val/cat/1.jpg" members
printf '\xef\xbb\xbfc4/train.{0..1}.* \r\n\r\nc4/val.json' >list
packs 8 --jsonl rows --files-from list
refused 74 "val.json: it is in the shards, but not" --verify --jsonl rows 'c4/train*' out
refused 2 "train.2.\*: no file matches" --jsonl rows 'c4/train.{0..2}.*' never
refused 61 "no paths" --files-from /dev/null never
for _ in 1 2; do "$tfs" pack -q --strict --jsonl rows 'c4/*' c4/packed; done

echo "-- a compressed type has one name in all samples"
make_files captions/{1,2,3}.{txt,cls}
rows 1 100 >captions/2.txt
: >captions/3.txt
for codec in lz4 zstd; do
  packs 3 -c $codec captions
  expect "$(echo {1,2,3}.{cls,txt."${codec%d}"})" members
done
truncate -s 65M captions/3.txt
refused 0 "3.txt may stay uncompressed.*webdataset" -c lz4 captions large
