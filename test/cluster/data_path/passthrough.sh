# With -o ro,passthrough the kernel reads files by itself that are one object of an OST on this machine. Whatever others
# do meanwhile, who reads sees the file as it is, and nobody an error.
. "$ROOT/test/cluster/lib.sh"
cluster_without copies layout network tmpfs # The kernel reads only a file that is one object on a local disk.
a=$WORK/a b=$WORK/b data=$WORK/data
start_cluster 2 "$b"
mkdir "$a"
mount_by_hand ro,passthrough "$a"
in_use() { "$tfs" features "$a" | sed -n 's/^ *passthrough *//p'; }

# passes FILE: its data is right, and comes neither from the client nor from pages that the kernel kept of it.
passes() {
  local before
  dd if="$a/$1" iflag=nocache count=0 status=none
  before=$(counter "$a" bytes.read)
  cmp "$a/$1" "$data" || fail "other data than was written"
  [ "$(counter "$a" bytes.read)" = "$before" ]
}
head -c 20M /dev/urandom >"$data"
cp "$data" "$b/file"
passes_or_says_why_not() { passes file || [[ $(in_use) == no* ]]; }
until_true 20 passes_or_says_why_not
[[ $(in_use) != "no: the kernel "* ]] || skip "passthrough: $(in_use)"
[[ $(in_use) == yes* ]] || fail "passthrough: $(in_use)"

# A file that is several objects goes the ordinary way.
"$tfs" setstripe -c 2 "$b/striped"
cp "$data" "$b/striped"
for _ in 1 2 3; do ! passes striped || fail "a striped file passes"; done

# A handle that passes, and those who come after it, while another mount writes.
exec 5<"$a/file"
held() { python3 -c 'import os, sys; sys.stdout.buffer.write(os.pread(5, 1 << 30, 0))'; }
mapped() { python3 -c 'import mmap, sys; sys.stdout.buffer.write(mmap.mmap(5, 0, prot=mmap.PROT_READ))'; }
all_right() {
  local read
  for read in held mapped; do $read | cmp - "$data" || fail "$read: other data than was written"; done
  cmp "$a/file" "$data"
  dd if="$a/file" bs=1M iflag=direct status=none | cmp - "$data"
}
before=$(counter "$a" bytes.read)
held | cmp - "$data"
mapped | cmp - "$data"
expect "$before" counter "$a" bytes.read
head -c 700000 /dev/urandom | tee >(dd of="$data" bs=64k seek=48 conv=notrunc status=none) |
  dd of="$b/file" bs=64k seek=48 conv=notrunc iflag=fullblock status=none
until_true 60 cmp -s "$data" "$b/file" # the copy is written in the background
all_right
head -c 3M /dev/urandom | tee -a "$data" >>"$b/file"
until_true 60 cmp -s "$data" "$b/file"
all_right
truncate -s 9000001 "$b/file" "$data"
all_right
head -c 15M /dev/urandom >"$data"
cp "$data" "$b/file" # truncated first
all_right
# Zeros that nobody wrote are not in the object: only who opens the file now reads them.
truncate -s 20M "$b/file"
held | cmp - "$data"
truncate -s 20M "$data"
expect $((20 << 20)) stat -Lc %s /dev/fd/5
cmp "$a/file" "$data"
exec 5<&-

# Many at the same moment, with all kinds of opens: no one gets an error.
seeded
python3 - "$a/file" "$b/file" "$seed" "$(by_form 2 8)" <<'PYTHON'
import mmap, os, random, sys, time
passing, ordinary, seed = sys.argv[1], sys.argv[2], int(sys.argv[3])
end = time.monotonic() + int(sys.argv[4])


def read(number):
    chosen = random.Random(seed + number)
    while time.monotonic() < end:
        fd = os.open(passing, os.O_RDONLY | chosen.choice([0, 0, os.O_DIRECT]))
        if chosen.random() < 0.5:
            with mmap.mmap(fd, mmap.PAGESIZE, flags=chosen.choice([mmap.MAP_SHARED, mmap.MAP_PRIVATE]), prot=mmap.PROT_READ) as mapped:
                os.close(fd)
                assert mapped[0] in b"xy"
        else:
            into = mmap.mmap(-1, mmap.PAGESIZE)  # aligned, for O_DIRECT
            assert os.preadv(fd, [into], 0) == mmap.PAGESIZE and into[0] in b"xy"
            os.close(fd)


def write():
    chosen = random.Random(seed)
    while time.monotonic() < end:
        with open(ordinary, "r+b") as file:
            file.write(chosen.choice([b"x", b"y"]) * mmap.PAGESIZE)
        time.sleep(chosen.random() / 10)


with open(ordinary, "r+b") as file:
    file.write(b"x" * mmap.PAGESIZE)
children = []
for number in range(7):
    child = os.fork()
    if child == 0:
        read(number) if number else write()
        os._exit(0)
    children.append(child)
sys.exit(any(os.waitpid(child, 0)[1] for child in children))
PYTHON

# A program is run, and a removed file read on.
cp "$(command -v "$BASH")" "$b/program"
expect hello "$a/program" -c "echo hello"
head -c 20M /dev/urandom >"$data"
cp "$data" "$b/removed"
until_true 20 passes removed
exec 5<"$a/removed"
rm "$b/removed"
held | cmp - "$data"
exec 5<&-

# While their OSSes stand still nobody waits long to open a file, or is in the way afterwards if he was killed; and once they
# have ended what is open is read on.
for file in file killed waiting; do cp "$data" "$b/$file"; done
until_true 20 passes file
exec 5<"$a/file"
osses=$(awk '{print $1}' "$cluster"/run/ost?)
kill -STOP $osses
at_exit+=("kill -CONT $osses")
for oss in $osses; do until_true 60 stands_still "$oss"; done
! timeout -s KILL 0.2 cat "$a/killed" >"$WORK/read" || fail "read from an OST that stands still"
for file in file program waiting; do timeout 10 bash -c 'exec 6<"$1"' - "$a/$file" || fail "$file cannot be opened"; done
kill -CONT $osses
until_true 20 passes killed
for ost in ost0 ost1; do minicluster kill $ost; done
held | cmp - "$data"
! timeout 2 dd if="$a/file" of=/dev/null iflag=direct bs=1M status=none || fail "read from an OST that is away"
for ost in ost0 ost1; do minicluster start $ost; done
all_right
exec 5<&-
until_true 20 passes file

# It stays read-only; who makes it writable past the helper cannot open a file for writing.
said=$(change_options rw "$a" 2>&1) && fail "remounted for writing"
[[ $said == *"passthrough requires a read-only mount"* ]] || fail "$said"
exec 5<"$a/file"
mount -i -o remount,rw "$a"
said=$( (exec 6<>"$a/file") 2>&1) && fail "opened for writing"
[[ $said == *"Read-only file system"* ]] || fail "$said"
exec 5<&-

umount "$a"
mount_by_hand ro "$a"
! passes file || fail "passes without the option"
[[ $(in_use) == "no: disabled by default"* ]] || fail "passthrough: $(in_use)"
