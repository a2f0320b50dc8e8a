#include "mds/maintenance/trash/short_osts.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "mds/cluster/map/chain_heads.h"
#include "mds/coordination/multi_mdt/trash_space_peer.h"
#include "mds/maintenance/trash/trash_victims.h"
#include "protocol/space_reserve.h"
#include "striping/placement.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kOstSpaceReplyMax = 2 * kj::SECONDS;

kj::Promise<bool> measureOneOst(OstTable& table, kj::Timer& timer, uint32_t ost) {
  const auto head = headOf(table, {ost});
  if (!head) co_return false;
  try {
    auto request = controlOf(table, *head).spaceRequest();
    const auto reply = co_await timer.timeoutAfter(kOstSpaceReplyMax, request.send());
    co_return table.measured(ost, head->registration, decodeSpace(reply.getStats()));
  } catch (const kj::Exception& exception) {
    spdlog::debug("cannot get the free space of OST {}: {}", ost, words(exception));
  }
  co_return false;
}

}  // namespace

std::vector<uint32_t> holdingMembersOf(const OstTable& table, uint32_t chain) {
  if (!isReplicated({chain})) return {chain};
  std::vector<uint32_t> members;
  if (const ChainRow* row = table.chain({chain}))
    for (const ChainMember& member : row->members)
      if (member.getsChanges() || !member.isNew) members.push_back(member.ost);
  return members;
}

std::set<uint32_t> findOutdatedOsts(const OstTable& table) {
  std::set<uint32_t> osts;
  for (const ChainRow& row : table.map().chains)
    for (const ChainMember& member : row.members)
      if (!member.serves() && !member.isNew) osts.insert(member.ost);
  return osts;
}

std::vector<uint32_t> writtenMembersOf(const OstTable& table, uint32_t chain) {
  std::vector<uint32_t> members;
  if (!isReplicated({chain})) {
    members.push_back(chain);
  } else if (const ChainRow* row = table.chain({chain})) {
    for (const ChainMember& member : row->members)
      if (member.getsChanges()) members.push_back(member.ost);
  }
  std::erase_if(members, [&](uint32_t index) {
    const Ost* ost = table.find(index);
    return ost == nullptr || !ost->isWritable();
  });
  return members;
}

std::optional<uint32_t> fullestMemberOf(const OstTable& table, uint32_t chain) {
  const auto members = writtenMembersOf(table, chain);
  if (members.empty()) return std::nullopt;
  return std::ranges::min(members, {}, [&](uint32_t ost) {
    const Space& space = table.find(ost)->reported;
    return std::pair(!striping::lacksInodes({.files = space.files, .freeFiles = space.freeFiles}),
                     static_cast<int64_t>(space.availableBytes) -
                         static_cast<int64_t>(spillReserveBytes(space.totalBytes)));
  });
}

std::set<uint32_t> findOstsToRelieve(const OstTable& table, const std::set<uint32_t>& chains) {
  std::set<uint32_t> osts;
  for (const uint32_t chain : chains) {
    const auto members = writtenMembersOf(table, chain);
    if (osts.size() + members.size() <= kShortOstsAtOnce)
      osts.insert(members.begin(), members.end());
  }
  std::vector<std::pair<uint64_t, uint32_t>> lacking;
  for (const auto& [index, ost] : table.all()) {
    if (!ost.isWritable() || ost.trash.bytes == 0) continue;
    if (const OstNeed need = needOfOst(ost.reported, /*isRefusing=*/false); need.amount != 0)
      lacking.emplace_back(need.amount, index);
  }
  std::ranges::sort(lacking, std::greater{});
  for (const auto& [amount, index] : lacking)
    if (osts.size() < kShortOstsAtOnce) osts.insert(index);
  return osts;
}

kj::Promise<std::set<uint32_t>> measureOsts(OstTable& table, kj::Timer& timer,
                                            std::set<uint32_t> osts) {
  auto calls = kj::heapArrayBuilder<kj::Promise<bool>>(osts.size());
  for (const uint32_t ost : osts) calls.add(measureOneOst(table, timer, ost));
  const auto replied = co_await kj::joinPromises(calls.finish());
  std::set<uint32_t> measured;
  for (size_t next = 0; const uint32_t ost : osts)
    if (replied[next++]) measured.insert(ost);
  co_return measured;
}

}  // namespace trainfs::mds
