#include "mds/maintenance/trash/trash_figures.h"

#include <algorithm>
#include <utility>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/placement/choices.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/readers/readers.h"
#include "mds/state/model/trash_keys.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kTrashCountEvery = 1 * kj::SECONDS;
constexpr int64_t kTrashCountPauseFactor = 20;  // times the duration of a count, at least
constexpr kj::Duration kTrashCountPauseMax = 10 * kj::SECONDS;
// Commands and cross-MDT transactions that were decided while the trash was on can still follow.
constexpr kj::Duration kTrashLingers = 10 * kj::MINUTES;
// An MDT that is down frees nothing, so its trash then counts as used space.
constexpr kj::Duration kOtherTrashValidFor = 30 * kj::SECONDS;

uint64_t olderOf(uint64_t firstNs, uint64_t secondNs) {
  return firstNs == 0 || secondNs == 0 ? firstNs + secondNs : std::min(firstNs, secondNs);
}

// A new member may not have the objects yet.
std::map<uint32_t, TrashAmount> keptOnOsts(const TrashCensus& census, const OstTable& osts) {
  std::map<uint32_t, TrashAmount> amounts;
  for (const auto& [id, chain] : census.chains) {
    if (!isReplicated({id})) {
      amounts[id] += chain.total;
    } else if (const ChainRow* row = osts.chain({id})) {
      for (const ChainMember& member : row->members)
        if (member.serves() || !member.isNew) amounts[member.ost] += chain.total;
    }
  }
  std::erase_if(amounts, [&](const auto& each) { return osts.isLost(each.first); });
  return amounts;
}

}  // namespace

TrashFigures::TrashFigures(const PolicyParts& parts, TrashSpacePeers peers)
    : parts_(parts), peers_(std::move(peers)) {}

bool TrashFigures::isOn() const {
  return parts_.osts.config().valueOf(kTrash, 0) != 0;
}

void TrashFigures::kick() {
  if (isActive_ || !isOn()) return;
  isActive_ = true;
  switchedOn_.notify();
}

kj::Promise<void> TrashFigures::run() {
  isActive_ = isOn() || parts_.store.snapshot()->hasAny(kRemovalAgesPrefix);
  for (;;) {
    while (!isActive_) co_await switchedOn_.wait();
    co_await countWhileActive();
    isActive_ = isOn();
    for (auto& [mdt, other] : others_) other.totals = {};
    publish();
  }
}

kj::Promise<void> TrashFigures::countWhileActive() {
  for (auto usedAt = parts_.timer.now();;) {
    for (const auto& [mdt, known] : parts_.mdts.others())
      if (!std::exchange(others_[mdt].isAsked, true)) parts_.tasks.add(ask(mdt));
    co_await recount();
    counted_.notify();
    if (isOn() || census_->hasRecords) usedAt = parts_.timer.now();
    if (parts_.timer.now() - usedAt > kTrashLingers) co_return;
    co_await parts_.timer.afterDelay(
        std::clamp(kTrashCountPauseFactor * cost_, kTrashCountEvery, kTrashCountPauseMax));
  }
}

kj::Promise<void> TrashFigures::ask(uint16_t mdt) {
  Other& other = others_[mdt];
  try {
    auto totals = co_await peers_(mdt).trashTotals();
    other.totals = isActive_ ? std::move(totals) : TrashTotals{};
    other.heardAt = parts_.timer.now();
    publish();
  } catch (const kj::Exception& exception) {
    spdlog::debug("cannot get the size of the trash of MDT{:04x}: {}", mdt, words(exception));
  }
  other.isAsked = false;
}

kj::Promise<void> TrashFigures::recount() {
  const uint64_t number = ++begun_;
  const auto began = parts_.timer.now();
  auto census = co_await parts_.readers.scan(&takeTrashCensus);
  cost_ = parts_.timer.now() - began;
  if (number < installed_) co_return;
  installed_ = number;
  install(std::move(census));
}

void TrashFigures::install(TrashCensus census) {
  own_ = {.purgedEarlyNs = own_.purgedEarlyNs};
  for (const auto& [uid, user] : census.users) {
    own_.entries += user.usage.entries;
    own_.metadataBytes += user.usage.bytes;
    own_.oldestNs = olderOf(own_.oldestNs, user.oldestNs);
  }
  for (const auto& [ost, amount] : keptOnOsts(census, parts_.osts)) {
    own_.dataBytes += amount.bytes;
    own_.osts.emplace_back(ost, amount);
  }
  census_ = std::make_shared<TrashCensus>(std::move(census));
  parts_.mdts.setTrashBytes(own_.metadataBytes);
  publish();
}

void TrashFigures::publish() {
  std::map<uint32_t, TrashAmount> amounts(own_.osts.begin(), own_.osts.end());
  for (const auto& [mdt, other] : others_) {
    if (parts_.timer.now() - other.heardAt > kOtherTrashValidFor) continue;
    for (const auto& [ost, amount] : other.totals.osts) amounts[ost] += amount;
  }
  parts_.osts.setTrash(amounts);
}

TrashTotals TrashFigures::sum() const {
  TrashTotals all;
  const auto add = [&all](const TrashTotals& more) {
    all.entries += more.entries;
    all.dataBytes += more.dataBytes;
    all.metadataBytes += more.metadataBytes;
    all.oldestNs = olderOf(all.oldestNs, more.oldestNs);
    all.purgedEarlyNs = std::max(all.purgedEarlyNs, more.purgedEarlyNs);
  };
  add(own_);
  for (const auto& [mdt, other] : others_) add(other.totals);
  return all;
}

void TrashFigures::notePurgedEarly() {
  own_.purgedEarlyNs = trashTimeOf(parts_.choices.clock().now());
}

}  // namespace trainfs::mds
