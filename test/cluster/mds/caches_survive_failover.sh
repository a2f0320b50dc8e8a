# What a client keeps it reclaims of each new leader: it reads on without asking anybody, and still sees at once what another one
# changes. (The first change after a failover had all clients forget everything.)
. "$ROOT/test/cluster/lib.sh"
other=$WORK/other
. "$ROOT/test/lib/harness/replication.sh"
. "$ROOT/test/lib/harness/pinned_pages.sh"
start_cluster 2 "$mnt" "$other"
lengthen_client_leases "$mnt" "$other" # A client rightly drops its caches if the failover outlasts its lease.
mkdir "$other"/{dataset,listed,missed,read,shared}
for i in $(seq 50); do echo "sample $i" >"$other/dataset/$i"; done
echo old | tee "$other/read/file" >"$other/shared/file"

# A handle from before another client began to write: the kernel keeps its pages.
exec 3<"$mnt/shared/file" 4<>"$other/shared/file"
read_shared() { python3 -c 'import os; print(os.pread(3, 3, 0).decode())'; }
write_shared() { python3 -c 'import os, sys; os.pwrite(4, sys.argv[1].encode(), 0)' "$1"; }
close_shared() { exec 3<&- 4<&-; }
at_exit+=(close_shared)

reads() { counter "$mnt" request.read; }
for way in kill transfer stop; do
  name=$(await_leader)
  cat "$mnt"/dataset/* "$mnt/read/file" >/dev/null
  pin_pages "$mnt"/dataset/*
  ls "$mnt/listed" >/dev/null
  read_shared >/dev/null
  [ ! -e "$mnt/missed/$way" ] || fail "it is there already"
  before=$(reads)
  [ "$before" -ge 50 ] || fail "reads are not counted"

  depose $way "$name"
  mkdir "$other/after $way"
  cat "$mnt"/dataset/* >/dev/null
  expect "$before" reads

  write_shared "${way:0:3}"
  expect "${way:0:3}" read_shared
  echo $way | tee "$other/listed/$way" "$other/missed/$way" >"$other/read/file"
  expect $way cat "$mnt/read/file"
  expect $way cat "$mnt/missed/$way"
  expect "$(ls "$other/listed")" ls "$mnt/listed"
  bring_back $way "$name"
done
