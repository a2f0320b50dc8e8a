#include "oss/control/addresses.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <set>
#include <string_view>
#include <utility>

#include "trainfs/base/host_port.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::oss {

namespace {

// Networks of containers and virtual machines. They often have the same address on every node.
bool isNodeLocalInterface(std::string_view name) {
  constexpr std::array<std::string_view, 10> kPrefixes = {
      "docker", "podman",  "virbr", "lxcbr",   "lxdbr",
      "cni",    "flannel", "kube-", "cilium_", "nodelocaldns"};
  constexpr size_t kDockerNetworkBytes = 15;  // "br-" and 12 hexadecimal digits
  if (name.starts_with("br-") && name.size() == kDockerNetworkBytes &&
      name.find_first_not_of("0123456789abcdef", 3) == std::string_view::npos)
    return true;
  return std::ranges::any_of(kPrefixes,
                             [&](std::string_view prefix) { return name.starts_with(prefix); });
}

bool isLinkLocalHost(const std::string& host) {
  in6_addr v6{};
  if (inet_pton(AF_INET6, host.c_str(), &v6) == 1) return IN6_IS_ADDR_LINKLOCAL(&v6);
  return host.starts_with("169.254.");
}

}  // namespace

std::string parseAdvertised(const std::string& text, std::vector<std::string>& hosts) {
  hosts.clear();
  if (text.find(',') == std::string::npos) {
    auto wrong = checkReachableHost(text);
    if (wrong.empty() && !text.empty()) hosts.push_back(text);
    return wrong;
  }
  std::vector<std::string> parsed;
  for (size_t begin = 0; begin <= text.size();) {
    const size_t end = std::min(text.find(',', begin), text.size());
    std::string host = text.substr(begin, end - begin);
    begin = end + 1;
    host.erase(0, host.find_first_not_of(' '));
    host.erase(host.find_last_not_of(' ') + 1);
    if (host.empty()) return "must not have an empty entry";
    if (!checkReachableHost(host).empty())
      return fmt::format("must list names or addresses of hosts, without ports; '{}' is not one",
                         host);
    if (std::ranges::count(parsed, host) != 0) return fmt::format("must not list '{}' twice", host);
    if (parsed.size() == kOstAddressesMax)
      return fmt::format("must list at most {} hosts", kOstAddressesMax);
    parsed.push_back(std::move(host));
  }
  hosts = std::move(parsed);
  return "";
}

std::string checkAdvertised(const std::string& text) {
  std::vector<std::string> hosts;
  return parseAdvertised(text, hosts);
}

std::vector<InterfaceAddress> listInterfaces() {
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) {
    spdlog::warn("cannot list the network interfaces: {}; to use several, set --advertise",
                 std::strerror(errno));
    return {};
  }
  std::vector<InterfaceAddress> all;
  for (const ifaddrs* each = list; each != nullptr; each = each->ifa_next) {
    if (each->ifa_addr == nullptr || (each->ifa_flags & (IFF_UP | IFF_LOOPBACK)) != IFF_UP)
      continue;
    const int family = each->ifa_addr->sa_family;
    const void* address = nullptr;
    if (family == AF_INET) address = &reinterpret_cast<sockaddr_in*>(each->ifa_addr)->sin_addr;
    if (family == AF_INET6) address = &reinterpret_cast<sockaddr_in6*>(each->ifa_addr)->sin6_addr;
    std::array<char, INET6_ADDRSTRLEN> text{};
    if (address == nullptr || inet_ntop(family, address, text.data(), text.size()) == nullptr)
      continue;
    const std::string name = each->ifa_name;  // an alias of eth0 is "eth0:LABEL"
    all.push_back({.interface = name.substr(0, name.find(':')), .host = text.data()});
  }
  freeifaddrs(list);
  return all;
}

std::vector<std::string> chooseFurtherHosts(const std::vector<InterfaceAddress>& all,
                                            const std::string& host, bool ipv4Only) {
  std::set<std::string> covered;  // interfaces
  for (const auto& each : all)
    if (each.host == host) covered.insert(each.interface);
  std::vector<std::string> hosts;
  for (const bool ipv6 : {false, true}) {
    if (ipv6 && ipv4Only) break;
    for (const auto& each : all) {
      if ((each.host.find(':') != std::string::npos) != ipv6 || isLoopbackHost(each.host) ||
          isAnyHost(each.host) || isLinkLocalHost(each.host) ||
          isNodeLocalInterface(each.interface) || std::ranges::count(hosts, each.host) != 0)
        continue;
      if (hosts.size() + 1 < kOstAddressesMax && covered.insert(each.interface).second)
        hosts.push_back(each.host);
    }
  }
  return hosts;
}

}  // namespace trainfs::oss
