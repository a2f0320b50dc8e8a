// The value of trainfs-oss --advertise: refused, or a list that the MDS accepts and that parses to
// itself.
#include <algorithm>

#include "oss/control/addresses.h"
#include "target.h"
#include "trainfs/base/host_port.h"
#include "trainfs/protocol/cluster_map.h"

using namespace trainfs;
using fuzz::require;

std::vector<std::string> fuzz::seeds() {
  return {"oss1", "10.1.0.7,10.2.0.7", "fd00::7, fe80::1%eth0 ,oss1-ib", "a,,b", "a:7180,*"};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::vector<std::string> hosts, again;
  if (!oss::parseAdvertised(std::string(fuzz::text(data, size)), hosts).empty()) {
    require(hosts.empty());
    return 0;
  }
  require(hosts.size() <= kOstAddressesMax && hosts.empty() == (size == 0));
  std::string joined;
  for (const auto& host : hosts) {
    require(!host.empty() && checkReachableHost(host).empty());
    require(std::ranges::count(hosts, host) == 1);
    joined.append(joined.empty() ? "" : ",").append(host);
  }
  require(oss::parseAdvertised(joined, again).empty() && again == hosts);
  return 0;
}
