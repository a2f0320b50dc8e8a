# Reading gigabytes leaves little in memory, whichever way they come: through an OST's descriptors, or over the network.
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # More servers would slow the fast run down.
[ -e /dev/fuse ] || skip "there is no /dev/fuse"
for way in local_reads nolocal_reads; do
  echo "-- $way"
  python3 "$ROOT/test/long/streaming.py" --gigabytes "$(by_form 1 4)" --file-mib "$(by_form 320 1024)" -o $way "$WORK"
  rm -r "$cluster" "$WORK/mount"
done
