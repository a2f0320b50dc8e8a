#include "process/network_counters.h"

#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <iterator>
#include <sstream>

#include "base/small_file.h"
#include "trainfs/base/descriptor.h"

namespace trainfs {
namespace {

std::vector<InterfaceCounters> readInterfaceTraffic() {
  std::vector<InterfaceCounters> all;
  std::ifstream table("/proc/net/dev");
  for (std::string line; std::getline(table, line);) {
    const size_t begin = line.find_first_not_of(' '), colon = line.find(':');
    if (colon == std::string::npos) continue;
    std::istringstream words(line.substr(colon + 1));
    const std::vector<uint64_t> numbers(std::istream_iterator<uint64_t>(words), {});
    if (numbers.size() > 8 && numbers[0] + numbers[8] != 0)
      all.push_back({line.substr(begin, colon - begin), numbers[0], numbers[8]});
  }
  return all;
}

// A veth or tap device claims 10 Gb/s and can carry more.
uint64_t linkSpeedBits(const std::string& name) {
  const std::string directory = "/sys/class/net/" + name;
  if (access((directory + "/device").c_str(), F_OK) != 0) return 0;
  const int64_t megabits = std::strtoll(firstLineOf(directory + "/speed").c_str(), nullptr, 10);
  return std::max<int64_t>(megabits, 0) * 1'000'000;
}

void takeQueueMessage(const nlmsghdr* header, std::vector<InterfaceCounters>& interfaces) {
  if (header->nlmsg_type != RTM_NEWQDISC || header->nlmsg_len < NLMSG_SPACE(sizeof(tcmsg))) return;
  const auto* queue = static_cast<const tcmsg*>(NLMSG_DATA(header));
  std::array<char, IF_NAMESIZE> name{};
  if (queue->tcm_parent != TC_H_ROOT) return;
  int left = static_cast<int>(TCA_PAYLOAD(header));
  for (const rtattr* each = TCA_RTA(queue); RTA_OK(each, left); each = RTA_NEXT(each, left)) {
    tc_stats counts{};
    if (each->rta_type != TCA_STATS) continue;
    std::memcpy(&counts, RTA_DATA(each), std::min<size_t>(sizeof counts, RTA_PAYLOAD(each)));
    if ((counts.overlimits == 0 && counts.backlog == 0) ||
        if_indextoname(queue->tcm_ifindex, name.data()) == nullptr)
      return;
    const auto found = std::ranges::find(interfaces, name.data(), &InterfaceCounters::name);
    if (found == interfaces.end()) return;
    found->overlimits = counts.overlimits;
    found->backlogBytes = counts.backlog;
  }
}

// What `tc -s qdisc` shows; see rtnetlink(7).
void readQueues(std::vector<InterfaceCounters>& interfaces) {
  const Descriptor link(socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE));
  struct Request {
    nlmsghdr header{sizeof(Request), RTM_GETQDISC, NLM_F_REQUEST | NLM_F_DUMP};
    tcmsg body{};
  };
  const Request request;
  if (!link || send(*link, &request, sizeof request, 0) < 0) return;
  std::vector<uint32_t> buffer(8192);
  // The kernel has the next part ready when recv() returns.
  for (ssize_t left = 0; (left = recv(*link, buffer.data(), buffer.size() * 4, MSG_DONTWAIT)) > 0;)
    for (auto* each = reinterpret_cast<nlmsghdr*>(buffer.data()); NLMSG_OK(each, left);
         each = NLMSG_NEXT(each, left))
      takeQueueMessage(each, interfaces);
}

}  // namespace

std::vector<InterfaceCounters> busiestInterfaces() {
  auto all = readInterfaceTraffic();
  std::ranges::sort(all, std::greater{},
                    [](const auto& each) { return each.receivedBytes + each.sentBytes; });
  if (all.size() > kInterfacesMax) all.resize(kInterfacesMax);
  for (auto& each : all) each.bitsPerSecond = linkSpeedBits(each.name);
  readQueues(all);
  return all;
}

}  // namespace trainfs
