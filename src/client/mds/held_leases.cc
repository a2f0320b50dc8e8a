#include "client/mds/held_leases.h"

#include <sys/stat.h>

#include <algorithm>

#include "client/base/grant_table.h"

namespace trainfs::client {

void HeldLeases::note(const Node& node) {
  if (grants_ != nullptr && S_ISREG(node.attributes.mode) && !node.elsewhere)
    grants_->add(node.attributes.inode, node.grant);
  if (grants_ != nullptr && node.writeGrant != 0 && node.layout != nullptr)
    grants_->addObjects({node.attributes.inode, node.layout->generation, auth::kGrantWrite},
                        node.writeGrant);
  if (node.lease != kNoInode) hold(delegations_, node.lease, node.attributes.inode);
  if (node.mayFill) hold(filled_, node.attributes.inode);
}

void HeldLeases::note(const LookedUp& found) {
  if (found.keepName) hold(delegations_, found.directory);
  if (found.node) note(*found.node);
}

void HeldLeases::note(const DirPage& page) {
  if (page.keepNames) hold(delegations_, page.directory);
  for (auto& entry : page.entries) note(entry.node);
}

void HeldLeases::note(const Outcome& outcome, const Operation& op) {
  const Footprint footprint = footprintOf(op);
  if (std::holds_alternative<RmdirOp>(op)) delegations_.erase(outcome.removed);
  if (outcome.keepName)
    for (const auto& entry : footprint.entries()) hold(delegations_, entry.directory);
  if (outcome.node) note(*outcome.node);
  if (outcome.node && outcome.keepNames) hold(delegations_, outcome.node->attributes.inode);
  if (outcome.exchanged) note(*outcome.exchanged);
  for (auto& directory : outcome.directories) note(directory);
}

// An inode that loses a name leaves that directory's delegation, and nobody recalls it from the
// client that does so. By which one it is kept from then on, only the answer says.
void HeldLeases::noteUnanswered(const Operation& op) {
  const Footprint footprint = footprintOf(op);
  if (std::ranges::any_of(footprint.entries(), &TouchedEntry::losesInode)) missed_ = now_;
}

void HeldLeases::hold(Leases& leases, InodeId of, InodeId kept) {
  if (leases.size() >= kReclaimedMax && !leases.contains(of)) {
    missed_ = now_;
    return;
  }
  auto& held = leases[of];
  held = {.told = now_, .newest = std::max(held.newest, kept)};
}

HeldLeases::Moment HeldLeases::beginRecall() {
  ++recalls_;
  return now_++;
}

void HeldLeases::endRecall(const std::vector<Recall>& recalls, Moment begun) {
  --recalls_;
  auto forget = [&](Leases& leases, InodeId of) {
    auto held = leases.find(of);
    if (held != leases.end() && held->second.told <= begun) leases.erase(held);
  };
  for (auto& recall : recalls) {
    if (recall.what == Kept::kData) forget(filled_, recall.inode);
    if (recall.what == Kept::kDirectory) forget(delegations_, recall.inode);
    if (recall.what == Kept::kEverything) forgetUpTo(begun);
  }
}

void HeldLeases::forgetUpTo(Moment moment) {
  for (auto* leases : {&delegations_, &filled_})
    std::erase_if(*leases, [&](auto& held) { return held.second.told <= moment; });
  if (missed_ && *missed_ <= moment) missed_.reset();
}

// Of a recall that is under way the kernel may still have what the client has forgotten, and would
// not find if it were asked for the same again.
std::optional<Reclaim> HeldLeases::reclaim() const {
  if (missed_ || recalls_ != 0) return std::nullopt;
  Reclaim reclaim;
  for (auto& [directory, held] : delegations_)
    reclaim.delegations.push_back({directory, held.newest});
  for (auto& [file, held] : filled_) reclaim.filled.push_back(file);
  return reclaim;
}

}  // namespace trainfs::client
