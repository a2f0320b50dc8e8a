#include "tfs/bench/results.h"

#include <nlohmann/json.hpp>

namespace trainfs::tfs::bench {

// NOLINTBEGIN(readability-identifier-naming): the library chooses the names.
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(OstTask, ost, bytes, address)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Tasks, diskGroups, links, network)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Amount, count, seconds)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(DiskResult, ost, readRate, writeRate, whyNot)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(LinkResult, ost, isLocal, rate, roundTripUs)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(StreamResult, bytes, bytesByChain, whyWarm, cpuBusy,
                                   saturatedLink, serverShare)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Problem, code, text)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(RankResult, node, disks, links, network, write, read, create,
                                   stat, readSmall, problems)
// NOLINTEND(readability-identifier-naming)

nlohmann::json encodeResult(const RankResult& result) {
  return result;
}

RankResult decodeResult(const nlohmann::json& json) {
  return json.get<RankResult>();
}

nlohmann::json encodeTasks(const Tasks& tasks) {
  return tasks;
}

Tasks decodeTasks(const nlohmann::json& json) {
  return json.get<Tasks>();
}

}  // namespace trainfs::tfs::bench
