# shellcheck shell=bash
# Two nodes with two data links between them. Source this after own_servers.sh. The script itself is on the servers' node,
# and "${remote[@]}" runs a command on the client's. The namespaces have no names, so they end with their processes.
#
#   link1, link2    10.99.N.1 (servers) to 10.99.N.2 (client)
#   control         carries only the requests to the MDS at 10.99.0.1; it has no address that an OSS could advertise
: "${WORK:?}" "${mds:?}"
spawn node unshare --net sh -c 'echo ready; exec sleep infinity'
logs node ready
# shellcheck disable=SC2154 # own_servers.sh sets pids
node=${pids[node]}
remote=(nsenter --net --target "$node")
"${remote[@]}" ip link set lo up
for device in control link1 link2; do
  ip link add $device type veth peer name $device netns "$node"
  ip link set $device up
  "${remote[@]}" ip link set $device up
done
for link in 1 2; do
  ip address add 10.99.$link.1/24 dev link$link
  "${remote[@]}" ip address add 10.99.$link.2/24 dev link$link
done
ip address add 10.99.0.1/32 dev lo
ip route add 10.99.0.2/32 dev control src 10.99.0.1
"${remote[@]}" ip address add 10.99.0.2/32 dev lo
"${remote[@]}" ip route add 10.99.0.1/32 dev control src 10.99.0.2

# limit_link N MBIT: limits both directions.
limit_link() {
  local limit=(tc qdisc replace dev "link$1" root tbf rate "$2mbit" burst 256k latency 50ms)
  "${limit[@]}" && "${remote[@]}" "${limit[@]}"
}

# link_bytes N read|written: what the link has carried to the client or from it.
link_bytes() {
  local column=2
  [ "$2" = written ] || column=10
  awk -v name="link$1:" -v column=$column '$1 == name { print $column }' /proc/net/dev
}

# An MDS and a formatted OST, whose OSS will reach the MDS from 10.99.1.1.
start_mds() {
  format mdt --mdt --mgs
  format ost --ost --index=0 --mgsnode=10.99.1.1
  serve mds "$mds" "$WORK/mdt"
}
