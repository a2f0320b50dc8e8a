#include "mds/cluster/map/chain_heads.h"

#include <kj/debug.h>

#include <algorithm>
#include <vector>

#include "protocol/group_rows.h"

namespace trainfs::mds {
namespace {

bool isActiveOst(const OstTable& osts, uint32_t index) {
  const Ost* ost = osts.find(index);
  return ost != nullptr && ost->active;
}

// After a failover, an OST that has yet to find the new leader is not down.
bool isDownOst(const OstTable& osts, uint32_t index) {
  const Ost* ost = osts.find(index);
  return ost != nullptr && !ost->active && !ost->awaited;
}

bool isGroupDown(const OstTable& osts, const ChainRow& row) {
  const auto answers = [&osts](const ChainMember& member) {
    return member.serves() && !isDownOst(osts, member.ost);
  };
  return !areEnoughFor(row.id, fragmentsAmong(row.members, answers));
}

bool groupTakesChanges(const OstTable& osts, ChainId group) {
  const ChainRow* row = osts.chain(group);
  if (row == nullptr || isChainLost(osts, group)) return false;
  return std::ranges::all_of(row->members, [&](const ChainMember& member) {
    const Ost* ost = osts.find(member.ost);
    return ost != nullptr && (ost->lost || (member.getsChanges() && ost->isWritable()));
  });
}

}  // namespace

std::optional<ChainHead> headOf(const OstTable& osts, ChainId chain) {
  if (isParityGroup(chain)) return std::nullopt;
  ChainHead head{.chain = chain, .ost = chain.value};
  if (isReplicated(chain)) {
    const ChainRow* row = osts.chain(chain);
    if (row == nullptr || row->head() == nullptr) return std::nullopt;
    head.epoch = row->epoch;
    head.ost = row->head()->ost;
  }
  if (!isActiveOst(osts, head.ost)) return std::nullopt;
  head.registration = osts.find(head.ost)->registration;
  return head;
}

std::vector<ChainHead> membersToCall(const OstTable& osts, ChainId chain) {
  std::vector<ChainHead> members;
  if (!isParityGroup(chain)) {
    if (const auto head = headOf(osts, chain)) members.push_back(*head);
  } else if (const ChainRow* row = osts.chain(chain)) {
    for (const ChainMember& member : row->members) {
      if (!member.getsChanges() || !isActiveOst(osts, member.ost)) continue;
      members.push_back({.chain = chain,
                         .epoch = row->epoch,
                         .ost = member.ost,
                         .registration = osts.find(member.ost)->registration});
    }
  }
  return members;
}

bool isCurrentHead(const OstTable& osts, const ChainHead& head) {
  if (!isParityGroup(head.chain)) return headOf(osts, head.chain) == head;
  return std::ranges::count(membersToCall(osts, head.chain), head) != 0;
}

rpc::OssControl::Client controlOf(OstTable& osts, const ChainHead& head) {
  auto control = osts.control(head.ost);
  return kj::mv(KJ_REQUIRE_NONNULL(control, "the OST is not active", head.ost));
}

bool isChainLost(const OstTable& osts, ChainId chain) {
  if (!isReplicated(chain)) return osts.isLost(chain.value);
  const ChainRow* row = osts.chain(chain);
  return row != nullptr && std::ranges::all_of(row->members, [&](const ChainMember& member) {
           return osts.isLost(member.ost);
         });
}

// While a serving member is up, it takes over as soon as the dead head's lease has expired.
bool isChainDown(const OstTable& osts, ChainId chain) {
  if (isChainLost(osts, chain)) return false;
  if (!isReplicated(chain)) return isDownOst(osts, chain.value);
  const ChainRow* row = osts.chain(chain);
  if (row != nullptr && row->isGroup()) return isGroupDown(osts, *row);
  return row != nullptr && std::ranges::all_of(row->members, [&](const ChainMember& member) {
           return !member.serves() || isDownOst(osts, member.ost);
         });
}

bool takesChanges(const OstTable& osts, ChainId chain) {
  if (isParityGroup(chain)) return groupTakesChanges(osts, chain);
  const auto head = headOf(osts, chain);
  if (!head || !osts.find(head->ost)->isWritable()) return false;
  if (!isReplicated(chain)) return true;
  const ChainRow* row = osts.chain(chain);
  if (!row->isWritable()) return false;
  return std::ranges::none_of(row->members, [&](const ChainMember& member) {
    return member.serves() && isDownOst(osts, member.ost);
  });
}

kj::Promise<void> headChanged(OstTable& osts, ChainId chain) {
  if (!isReplicated(chain)) return osts.changed(chain.value);
  auto changed = osts.chainChanged(chain);
  const ChainRow* row = osts.chain(chain);
  if (row == nullptr) return changed;
  for (const ChainMember& member : row->members)
    changed = changed.exclusiveJoin(osts.changed(member.ost));
  return changed;
}

kj::Promise<void> headReplaced(OstTable& osts, ChainHead head) {
  while (isCurrentHead(osts, head)) co_await headChanged(osts, head.chain);
}

std::string describeChain(ChainId chain) {
  if (isParityGroup(chain)) return "parity group " + chainName(chain);
  return isReplicated(chain) ? "chain " + chainName(chain) : "OST " + std::to_string(chain.value);
}

}  // namespace trainfs::mds
