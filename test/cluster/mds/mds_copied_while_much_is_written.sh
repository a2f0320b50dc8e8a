# A replica that was away for longer than the log goes back is given the metadata once, however much is written meanwhile. (The log
# was used again before it had the rest, and so it was given everything once more, for as long as there was work.)
# Duration: 30 s
. "$ROOT/test/cluster/lib.sh"
up_options=(--mds 3)
start_cluster 1

write_much() { # FIRST LAST: 60 kB of metadata each; the log keeps 32 MiB
  python3 - "$mnt" "$@" <<'EOF'
import os, sys
top, first, last = sys.argv[1], *map(int, sys.argv[2:])
value = os.urandom(60_000)
for number in range(first, last):
    path = f"{top}/{number}"
    os.close(os.open(path, os.O_CREAT | os.O_EXCL))
    os.setxattr(path, "user.much", value)
EOF
}
copies() { grep -c "copying the metadata" "$cluster/log/mds2.log" || true; }
before=$(copies)
minicluster kill mds2
write_much 0 3000
minicluster start mds2
begun() { [ "$(copies)" -gt "$before" ]; }
until_true 20 begun
freeze mds2
write_much 3000 4200
thaw

there() { # all three have nearly the same
  "$tfs" mds status --json "$mnt" | python3 -c '
import json, sys
places = [replica["applied_index"] for replica in json.load(sys.stdin) if replica["active"]]
sys.exit(len(places) != 3 or max(places) - min(places) > 10)'
}
until_true 60 there
expect $((before + 1)) copies
