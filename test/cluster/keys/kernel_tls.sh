# Encrypted bulk connections use kernel TLS in both directions, and an end with kernel TLS works with one in user space.
# Old kernel: Debian's kernels have TLS, and the test machine's may not.
# Alone: it reads the kernel's counters of TLS sockets.
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It switches kernel TLS at both ends of one connection.
[ -e /proc/net/tls_stat ] || skip "this kernel has no TLS"
# With one data worker and one object, the client has exactly one bulk connection.
mount_options=encrypt,nolocal_reads,data_workers=1 up_options=(--auth)
start_cluster 1

tls_stat() { awk -v name="$1" '$1 == name { print $2 }' /proc/net/tls_stat; }
# Sockets that send, and that receive, through the kernel's software implementation.
kernel_sockets() { echo "$(($(tls_stat TlsCurrTxSw) - other_senders)) $(($(tls_stat TlsCurrRxSw) - other_receivers))"; }
other_senders=$(tls_stat TlsCurrTxSw) other_receivers=$(tls_stat TlsCurrRxSw) errors=$(tls_stat TlsDecryptError)

# with_kernel_tls yes|no COMMAND...
with_kernel_tls() { if [ "$1" = yes ]; then (unset TRAINFS_KERNEL_TLS; "${@:2}"); else TRAINFS_KERNEL_TLS=no "${@:2}"; fi; }

while read -r client oss sockets; do
  echo "kernel TLS in the client: $client, in the OSS: $oss"
  with_kernel_tls "$oss" restart ost0 </dev/null
  with_kernel_tls "$client" minicluster remount "$mnt" </dev/null
  head -c 9000001 /dev/urandom >data
  dd if=data of="$mnt/file" bs=4M conv=notrunc,fsync status=none
  # Past the page cache, in large and in small replies. The OSS may send the large ones with sendfile.
  cmp data <(dd if="$mnt/file" bs=4M iflag=direct status=none)
  cmp -n 40960 data <(dd if="$mnt/file" bs=4k count=10 iflag=direct status=none)
  expect_soon "$sockets $sockets" kernel_sockets
  expect 0 counter "$mnt" ost.resent
done <<'CASES'
yes yes 2
yes no 1
no yes 1
no no 0
CASES
expect "$errors" tls_stat TlsDecryptError
! logged error "$cluster"/log/{client0,ost0}.log || fail "errors were logged"
! grep -h "TLS\|checksum" <(logged warning "$cluster"/log/{client0,ost0}.log) || fail "a connection had trouble"
