# All OSTs are slow, one stalls, and 256 threads read an encoded file at random. They get the right bytes. The client's
# memory stays bounded, and so does what it reads from the OSTs beyond the requested blocks.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without manager mds-replicas # They play no part.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
seeded
up_options=(--ost-term 600) # The MDS takes no OST out, so the client sees only slowness.
start_nodes 7
# The file is much larger than the cache of rows. The OSTs send its holes like data.
put "$(by_form 16M 256M)" file
truncate -s 2G "$mnt/file" "$WORK/model/file"
encode file
stalled=$(holders file 2) threads=256

client_kib() { awk -v name="$1:" '$1 == name { print $2 }' "/proc/$(minicluster pid client0)/status"; }
end_stutter() {
  [ -n "$stutter" ] || return 0
  kill "$stutter"
  wait "$stutter"
  stutter=
}
stutter='' at_exit+=(end_stutter)

# read_slowly WAY READS BYTES: each thread makes so many reads of that size.
read_slowly() {
  local index pids=() sent_before idle_kib grown_kib
  echo "-- $threads threads read $1"
  minicluster remount "$mnt"
  sent_before=$(ost_total trainfs_oss_read_bytes_total) idle_kib=$(client_kib VmRSS)
  for index in {0..6}; do [ "$index" = "$stalled" ] || pids+=("$(minicluster pid "ost$index")"); done
  freeze "ost$stalled"
  python3 "$ROOT/test/lib/parity/stutter.py" "${pids[@]}" >"$1.stutter" &
  stutter=$!
  until_true 60 test -s "$1.stutter"
  check_reads "$1" file --seed "$seed" --threads $threads --reads "$2"
  end_stutter
  thaw
  (($(counter "$mnt" parity_decoded_bytes) > 0)) || fail "the client has decoded nothing"
  # A quarter of the reads must be decoded from four blocks, which makes 175%. To read and decode all would take 475%.
  within "sent" $(($(ost_total trainfs_oss_read_bytes_total) - sent_before)) $((threads * $2 * $3)) 100 400
  # The cache of rows, the reads in flight and the spare buffers take 256 MiB at most. Each request has its buffer too.
  grown_kib=$(($(client_kib VmHWM) - idle_kib))
  within "memory" $((grown_kib << 10)) $((256 * mib + threads * $3)) 0 125
}
read_slowly blocks "$(by_form 2 16)" 65536
[ "$TRAINFS_FORM" = short ] || read_slowly units 4 $mib
