#include "mds/maintenance/drain/last_copies.h"

#include <algorithm>
#include <cerrno>
#include <map>
#include <string>
#include <vector>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/replication/chain_service.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kListChainsTimeout = 30 * kj::SECONDS;

struct ListedChains {
  bool isComplete = false;  // it stores no others
  std::set<uint32_t> stored, damaged;
  std::string error;  // why its damage is unknown
};

kj::Promise<void> listChainsOf(OstTable& osts, kj::Timer& timer, uint32_t index,
                               ListedChains& listed) {
  auto control = KJ_UNWRAP_OR(osts.control(index), {
    listed.error = osts.isLost(index) ? "it is declared lost" : "it is not in contact";
    co_return;
  });
  const bool hasFailedDisk = !osts.find(index)->diskFault.empty();
  try {
    const auto reply =
        co_await timer.timeoutAfter(kListChainsTimeout, control.listChainsRequest().send());
    for (const uint32_t chain : reply.getStored()) listed.stored.insert(chain);
    for (const uint32_t chain : reply.getDamaged()) listed.damaged.insert(chain);
    listed.isComplete = !reply.getHasLostRecords();
  } catch (const kj::Exception& exception) {
    if (exception.getType() != kj::Exception::Type::UNIMPLEMENTED && !hasFailedDisk)
      listed.error = words(exception);
  }
}

// `listed` has `former` and all members.
Refusal checkFormerMember(const std::string& fsname, const ChainRow& row, uint32_t former,
                          const std::map<uint32_t, ListedChains>& listed) {
  if (listed.at(former).isComplete && !listed.at(former).stored.contains(row.id.value)) return {};
  const auto refuse = [&](int error, const std::string& reason) -> Refusal {
    return {
        error,
        fmt::format("nothing has been removed, because {0} may have the last copy of data "
                    "of {1} {2}: {3}; or stop {0} and run 'tfs ost lost {4}' to give up that data",
                    ostName(fsname, former), row.isGroup() ? "parity group" : "chain",
                    chainName(row.id), reason, former)};
  };
  for (const ChainMember& member : row.members) {
    const ListedChains& answer = listed.at(member.ost);
    if (!answer.error.empty())
      return refuse(EAGAIN, fmt::format("cannot ask {}: {}; try again when it is back or replaced",
                                        ostName(fsname, member.ost), answer.error));
    if (answer.damaged.contains(row.id.value))
      return refuse(
          EBUSY, ostName(fsname, member.ost) +
                     " has corrupt objects; while both are up, repeat 'tfs scrub start --wait' "
                     "until it repairs nothing more; then restore or remove the files that still "
                     "cannot be read, also in the trash and in snapshots");
  }
  if (row.isRedundant()) return {};
  return refuse(EAGAIN, "members are missing; try again when they have been rebuilt");
}

}  // namespace

kj::Promise<Refusal> checkNoLastCopies(OstTable& osts, const ChainService& chains, kj::Timer& timer,
                                       std::set<uint32_t> leaving) {
  std::erase_if(leaving,
                [&](uint32_t ost) { return osts.isLost(ost) || osts.config().isRemoved(ost); });
  const auto isLeaving = [&leaving](uint32_t ost) { return leaving.contains(ost); };
  std::vector<ChainRow> rows;
  std::map<uint32_t, ListedChains> listed;
  for (const auto& [id, row] : chains.table().rows()) {
    if (std::ranges::none_of(row.former, isLeaving)) continue;
    rows.push_back(row);
    for (const ChainMember& member : row.members) listed[member.ost];
  }
  for (const uint32_t ost : leaving) listed[ost];
  kj::Vector<kj::Promise<void>> calls;
  for (auto& [ost, answer] : listed) calls.add(listChainsOf(osts, timer, ost, answer));
  co_await kj::joinPromises(calls.releaseAsArray());
  for (const ChainRow& row : rows) {
    for (const uint32_t former : row.former) {
      if (!isLeaving(former)) continue;
      Refusal refusal = checkFormerMember(osts.map().fsname, row, former, listed);
      if (refusal.error != 0) co_return std::move(refusal);
    }
  }
  co_return Refusal{};
}

}  // namespace trainfs::mds
