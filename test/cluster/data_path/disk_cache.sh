# After `tfs warmup` and a remount or a crash, an epoch fetches nothing from the OSTs. Changed files are read fresh, corrupt
# cache files cost only a fetch, and users have limited rights.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
mount_options='noatime,nolocal_reads,cache_dir={home}.cache,cache_size=32M'
start_cluster 2 "$WORK/a" "$WORK/b"
cache=$cluster/client0.cache/trainfs-cache

# The number of reads that mount a has sent to the OSTs.
fetched() {
  getfattr --only-values -n system.trainfs.stats a 2>/dev/null | awk '$2 == "ost.read" { count += $3 } END { print count + 0 }'
}
status() { "$tfs" cache status --json a | python3 -c 'import json, sys; print(json.load(sys.stdin)[0][sys.argv[1]])' "$1"; }
epoch() { diff -r source a/data || fail "$1: wrong data"; }
refused() { # STATUS TEXT COMMAND...
  local said code=0
  said=$("${@:3}" 2>&1) || code=$?
  [[ $code == "$1" && $said == *"$2"* ]] || fail "${*:3}: status $code: $said"
}

mkdir -p source/small b/data
head -c 9000001 /dev/urandom >source/large
for i in $(seq 30); do head -c $((i * 3001)) /dev/urandom >"source/small/$i"; done
: >source/empty
head -c 200000 /dev/urandom >source/begins_on_mdt
"$tfs" setstripe -c 2 -S 1M b/data/large
"$tfs" setstripe -E 64K -L mdt -E -1 b/data/begins_on_mdt
cp -r source/. b/data

grep -q "of 33 files" <("$tfs" warmup a/data) || fail "tfs warmup has missed files"
[ "$(fetched)" -gt 0 ] || fail "the warm-up has fetched nothing"
minicluster remount "$WORK/a"
epoch "after a remount"
expect 0 fetched
expect 700 stat -c %a "$cache"

echo "-- changes while the mount is away, and while it is there"
overwrite() { # FILE TEXT: changes its data, but not its size
  for top in source b/data; do printf '%s' "$2" | dd of="$top/$1" bs=100 seek=1 conv=notrunc status=none; done
}
minicluster stop client0
overwrite small/1 away
touch -r b/data/small/2 times
overwrite small/2 "the mtime is put back"
touch -r times b/data/small/2
minicluster start client0
epoch "after changes"
overwrite large present
epoch "after a recall"

echo "-- corrupt entries"
"$tfs" warmup -q a/data
minicluster stop client0
python3 - "$cache" <<'PYTHON'
import glob, os, sys
for number, path in enumerate(sorted(glob.glob(sys.argv[1] + "/entries/*/*"))):
    size = os.path.getsize(path)
    with open(path, "r+b") as entry:
        if number % 3 == 0:
            entry.truncate(size // 2)
        else:
            entry.seek(size - 8 if number % 3 == 1 else 20)
            entry.write(b"corrupt!")
PYTHON
minicluster start client0
epoch "with corrupt entries"
[ "$(counter a disk_cache.checksum_errors)" -gt 0 ] || fail "no checksum error was counted"

echo "-- pins, and data that does not fit"
"$tfs" cache pin -q a/data/small
truncate -s 40M b/huge
refused 28 "does not fit" "$tfs" warmup a/huge
[ "$(status used_bytes)" -le $((32 << 20)) ] || fail "the cache is larger than cache_size"
grep -q "(100%)" <("$tfs" cache status --files a/data/small) || fail "pinned data was evicted"
grep -q "^a/data/large: 0 B of" <("$tfs" cache status --files a/data/large) || fail "old data was not evicted"
"$tfs" ladvise -a willread -s 1M -l 2M a/data/large
grep -q "^a/data/large: 2.0 MiB of" <("$tfs" cache status --files a/data/large) || fail "ladvise has ignored its range"

echo "-- rights"
cp "$tfs" tfs
user=(setpriv --reuid=65534 --regid=65534 --clear-groups ./tfs)
chmod 755 .
chmod 600 b/data/large
"${user[@]}" warmup -q a/data/small
refused 13 "Permission denied" "${user[@]}" warmup a/data/large
refused 1 "only root" "${user[@]}" cache unpin a/data/small
refused 1 "only root" "${user[@]}" cache drop a/data/begins_on_mdt
refused 1 "only root" "${user[@]}" cache drop --all a
"$tfs" cache unpin -q a/data/small
expect 0 status pinned_bytes
"$tfs" cache drop -q --all a
expect 0 status used_bytes

# Last, because the next change by mount b would wait until the MDS has evicted the killed client.
echo "-- kill -9"
"$tfs" warmup -q a/data
used=$(status used_bytes)
minicluster kill client0
minicluster start client0
epoch "after a crash"
expect 0 fetched
expect_soon "$used" status used_bytes

mkdir plain
mount_by_hand noatime "$WORK/plain"
refused 19 "has no disk cache" "$tfs" warmup plain/data
umount plain
