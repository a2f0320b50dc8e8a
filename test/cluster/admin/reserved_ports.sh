# Administrative connections reuse ports below 1024 at once. A program that cannot get such a port says what to do.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/own_servers.sh
. "$ROOT/test/lib/harness/own_servers.sh"
source=127.0.0.1:7000:/trainfs
echo 1024 >/proc/sys/net/ipv4/ip_unprivileged_port_start
incapable=(setpriv --bounding-set=-net_bind_service --inh-caps=-net_bind_service)
occupy() { # NAME FIRST LAST
  spawn "$1" python3 -c 'import socket, sys, time
taken = [socket.create_server(("", port)) for port in range(int(sys.argv[1]), int(sys.argv[2]) + 1)]
print("ready", flush=True)
time.sleep(600)' "$2" "$3"
  logs "$1" ready
}
occupy most 600 1013
format mdt0 --mdt --mgs
format mdt1 --mdt --replica
serve mds0 "${incapable[@]}" "$mds" --listen=127.0.0.1:7000 "$WORK/mdt0"
serve mds1 "$mds" --listen=127.0.0.1:7001 "$WORK/mdt1"
logs mds0 "warning: .*CAP_NET_BIND_SERVICE"

# Each command leaves its port in TIME_WAIT.
for _ in $(seq 25); do "$tfs" mds status "$source" >/dev/null; done

fails_with CAP_NET_BIND_SERVICE "$tfs" mds add 127.0.0.1:7001 "$source"
fails_with CAP_NET_BIND_SERVICE "${incapable[@]}" "$tfs" mds status "$source"
occupy rest 1014 1023
fails_with "all ports from 600 to 1023 are in use" "$tfs" mds status "$source"
