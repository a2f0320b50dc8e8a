# Every way to read or change a released file gives the right bytes, and downloads it once or not at all.
# Full only: the S3 server takes several seconds to start.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
in_own_network "$0"
start_bucket_server
other=$WORK/other cached=$WORK/cached limited=$WORK/limited
start_cluster 3 "$mnt" "$other"
minicluster mount -o "cache_dir=$WORK/cache,cache_size=64M" "$cached"
minicluster mount -o "key=$(make_key limited --root-squash)" "$limited"
data=$mnt/data

# The MDS prefetches no file of this size, and the agent downloads it with one request.
size=1500000
head -c $size /dev/urandom >object
mkdir -p objects/{mdt,tokens} "$data/mdt"
for name in cp tar map seek direct shared cached warm clone migrate touch emptied stale append overwrite store shrink \
  grow stale-shrink allocate punch raced buffer-read buffer-write library batch gateway limited mdt/read mdt/write tokens/{a,b,c}.bin; do
  ln object "objects/$name"
done
head -c 1000 object >objects/mdt/small
if /usr/bin/python3 -c 'import numpy'; then
  mkdir objects/{numpy,megatron}
  /usr/bin/python3 - <<'END'
import numpy, struct
for name in "abcd":
    tokens = numpy.full(750000, ord(name), "<i4" if name == "c" else "<u2")
    numpy.save(f"objects/numpy/{name}.npy", tokens)
    tokens.tofile(f"objects/megatron/{name}.bin")
    with open(f"objects/megatron/{name}.idx", "wb") as index:
        index.write(struct.pack("<9sQBQQiq", b"MMIDIDX", 1, 4 if name == "c" else 8, 1, 0, len(tokens), 0))
END
fi
put_tree "" objects
"$tfs" setstripe -E 64K -L mdt -E -1 "$data/mdt"
start_agent
"$tfs" bucket link --merge "$data" corpus

downloads() { expect "$1" s3_count get "$2"; } # COUNT KEY
is_released() { grep -qx released=1 <(getfattr --absolute-names --only-values -n trainfs.layout "$1"); }
# changed KEY COMMAND...: runs the command with the file as its last argument, and with a local copy.
changed() {
  cp object expected
  "${@:2}" expected
  "${@:2}" "$data/$1"
  cmp expected "$data/$1"
  cmp expected "$other/data/$1"
}

echo "-- calls that need no data"
ls -lR "$data" "$other/data" >/dev/null
[ $(($(stat -c '%b * %B' "$data/seek"))) -ge $size ] || fail "a released file looks sparse"
python3 - "$data/seek" $size <<'END'
import os, sys
file, size = os.open(sys.argv[1], os.O_RDWR), int(sys.argv[2])
assert os.lseek(file, 7, os.SEEK_DATA) == 7
assert os.lseek(file, 7, os.SEEK_HOLE) == size
assert os.pread(file, 10, size) == b""
os.fsync(file)
END
touch "$data/touch"
chmod 600 "$data/touch"
mv "$data/touch" "$data/touched"
is_released "$data/touched"
[ $(($(stat -c '%b * %B' "$other/data/touched"))) -ge $size ] || fail "a touched file looks sparse"
echo new >"$data/emptied"
expect new cat "$other/data/emptied"
"$tfs" clone "$data/clone" "$mnt/clone"
is_released "$mnt/clone"
! "$tfs" migrate -c 2 "$data/migrate" || fail "a released file was moved"
expect 0 s3_count get

echo "-- reads"
cp "$data/cp" copy
cmp object copy
tar --sparse -C "$data" -cf - tar | tar -xOf - | cmp object
python3 - "$data/map" <<'END'
import mmap, os, sys
mapped, wanted = mmap.mmap(os.open(sys.argv[1], os.O_RDONLY), 0, prot=mmap.PROT_READ), open("object", "rb").read()
assert mapped[-5000:] == wanted[-5000:] and mapped[:] == wanted
END
dd if="$data/direct" iflag=direct bs=4M status=none | cmp object
cmp object "$data/shared" &
reader=$!
cmp object "$other/data/shared"
wait $reader
cmp object "$mnt/clone"
cmp object "$data/migrate"
"$tfs" migrate -c 2 "$data/migrate"
cmp object "$other/data/migrate"
cmp object "$limited/data/limited"
for key in cp tar map direct shared clone migrate limited; do downloads 1 $key; done
is_released "$data/clone"

echo "-- the disk cache"
cmp object "$cached/data/cached"
"$tfs" warmup "$cached/data/warm"
hits=$(counter "$cached" disk_cache.hit_bytes)
cmp object "$cached/data/warm"
[ "$(counter "$cached" disk_cache.hit_bytes)" -gt "$hits" ] || fail "the warm-up has cached nothing"
for key in cached warm; do downloads 1 $key; done

echo "-- changes"
changed append python3 -c 'import sys; open(sys.argv[1], "ab").write(b"more")'
changed overwrite python3 -c 'import os, sys; os.pwrite(os.open(sys.argv[1], os.O_WRONLY), b"other", 70000)'
changed store python3 -c '
import mmap, os, sys
with mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0) as mapped:
    mapped[5000:5005] = b"store"
    mapped.flush()'
changed shrink truncate -s 1000
changed grow truncate -s 2M
changed allocate fallocate -l 2M
changed punch fallocate -p -o 4096 -l 65536
for key in append overwrite store shrink grow allocate punch; do downloads 1 $key; done

echo "-- shared buffers"
python3 - "$data" <<'END'
import os, sys, trainfs
buffer, wanted = trainfs.SharedBuffer(4 << 20), open("object", "rb").read()
assert buffer.read(os.open(f"{sys.argv[1]}/buffer-read", os.O_RDONLY), [(0, 4 << 20, 0)]) == [len(wanted)]
assert buffer.memory[: len(wanted)] == wanted
END
changed buffer-write python3 -c '
import os, sys, trainfs
trainfs.SharedBuffer(4096).write(os.open(sys.argv[1], os.O_WRONLY), [(5, 100, 0), (1200000, 100, 0)])'
expect $((size + 200)) echo $(($(counter "$mnt" shared_buffers.read_bytes) + $(counter "$mnt" shared_buffers.written_bytes)))
for key in buffer-read buffer-write; do downloads 1 $key; done

echo "-- changes by a client that has missed the restore"
stat "$data/stale" "$data/stale-shrink" >/dev/null
cmp object "$other/data/stale"
cmp object "$other/data/stale-shrink"
! is_released "$data/stale" || fail "the layout is stale"
changed stale python3 -c 'import os, sys; os.truncate(sys.argv[1], 0); os.truncate(sys.argv[1], 100000)'
changed stale-shrink python3 -c 'import os, sys; os.truncate(sys.argv[1], 10); os.truncate(sys.argv[1], 100000)'

echo "-- readers that meet releases"
python3 - "$other/data/raced" <<'END' &
import os, sys
wanted, file = open("object", "rb").read(), os.open(sys.argv[1], os.O_RDONLY)
while not os.path.exists("released"):
    os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
    assert os.pread(file, len(wanted), 0) == wanted
END
reader=$!
for _ in $(seq 20); do
  cmp object "$data/raced"
  "$tfs" hsm_release "$data/raced"
done
touch released
wait $reader
[ "$(s3_count get raced)" -ge 10 ] || fail "the file was hardly ever released"

echo "-- the library and the gateway"
/usr/bin/python3 - "$(mds_address)" "$data" <<'END'
import sys, trainfs
wanted = open("object", "rb").read()
volume = trainfs.Volume(sys.argv[1], "trainfs").mount()
assert not any(block.copies for block in volume.locate("/data/library"))
assert open(sys.argv[2] + "/library", "rb").read() == wanted
assert all(block.copies for block in volume.locate("/data/library"))
assert volume.read_many(["/data/batch", "/data/library"]) == [wanted, wanted]
END
start_gateway "$(cluster_source)"
curl --silent --fail --location --noproxy '*' "http://127.0.0.1:$gateway_port/webhdfs/v1/data/gateway?op=OPEN" | cmp object
for key in library batch gateway; do downloads 1 $key; done

if /usr/bin/python3 -c 'import numpy'; then
  /usr/bin/python3 - "$data/tokens" "trainfs://$(mds_address)/trainfs/data/tokens" <<'END'
import sys
from trainfs.datasets import TokenDataset
for path in sys.argv[1:]:
    tokens = TokenDataset(path, 100, dtype="uint8")
    assert bytes(list(tokens[len(tokens) - 1])) == open("object", "rb").read()[-100:]
END
  /usr/bin/python3 - "$data" "trainfs://$(mds_address)/trainfs/data" <<'END'
import sys, unittest
from trainfs.datasets import TokenDataset
for path in (f"{sys.argv[1]}/numpy", f"{sys.argv[2]}/megatron"):
    tokens = TokenDataset(path, 100)
    assert list(tokens[len(tokens) - 1]) == [ord("d")] * 100
    unittest.TestCase().assertRaisesRegex(ValueError, "another type", tokens.__getitem__, 2 * 7500)
    tokens = TokenDataset(path, 100)  # That has downloaded the file of the other type.
    assert len(tokens) == 4 * 7500 and list(tokens[2 * 7500]) == [ord("c")] * 100
END
  for key in tokens/b.bin numpy/b.npy megatron/b.{bin,idx}; do downloads 0 "$key"; done
else
  skip_part "there is no python3-numpy"
fi

echo "-- data on the MDT"
ls -l "$data/mdt" "$other/data/mdt" >/dev/null
for mount in "$mnt" "$other"; do
  cmp objects/mdt/small "$mount/data/mdt/small"
  cmp object "$mount/data/mdt/read"
done
"$tfs" hsm_release "$data/mdt/small"
cmp objects/mdt/small "$other/data/mdt/small"
changed mdt/write python3 -c 'import os, sys; os.pwrite(os.open(sys.argv[1], os.O_WRONLY), b"x" * 70000, 10)'
for key in mdt/read mdt/write; do downloads 1 $key; done
for key in seek touch emptied; do downloads 0 $key; done
evicted_nobody
