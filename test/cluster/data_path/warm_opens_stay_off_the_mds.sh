# A warm epoch sends no MDS request, whatever the kernel caches: for a user who owns nothing, through symlinks and ACLs, over
# several MDTs, and after the kernel has forgotten the inodes.
# Old kernel: the client's entry table stands in for the kernel's.
. "$ROOT/test/cluster/lib.sh"
command -v setfacl >/dev/null || skip "setfacl is not installed"
chmod 755 "$WORK"
up_options=(--mdts 2)
start_cluster 1
readers=()
for mode in none lease; do
  minicluster up --mount "$WORK/$mode" -o "lookupcache=$mode" >/dev/null
  readers+=("$WORK/$mode")
done
"$tfs" mkdir -i 1 "$mnt/one"
"$tfs" mkdir -c 2 "$mnt/striped"
python3 "$ROOT/test/lib/workloads/warm_opens.py" "$mnt" "$(by_form 20 1000)" "${readers[@]}"
[ "$(counter "$WORK/none" names.from_table)" -gt 0 ] || fail "lookups from the table are not counted"
