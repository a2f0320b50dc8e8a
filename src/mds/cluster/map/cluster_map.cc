#include "mds/cluster/map/cluster_map.h"

#include <algorithm>
#include <utility>

#include "mds/cluster/chains/table.h"
#include "mds/base/data_tag.h"
#include "mds/state/settings/cluster_config.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::mds {

namespace {

// A removed OST keeps its record, so that its index is not used again. Like a lost one, it never
// serves, and nothing waits for it.
bool isGone(const ClusterConfig& config, const OstRecord& record) {
  return config.isLost(record.index, record.uuid) || config.isRemoved(record.index);
}

OstAddress addressInMap(const OstRecord& record, bool active, bool lost) {
  return {.index = record.index,
          .uuid = record.uuid,
          .host = record.host,
          .ports = record.ports,
          .chainVersion = record.chainVersion,
          .active = active,
          .node = record.node,
          .rack = record.rack,
          .lost = lost};
}

Space withTrashAsFree(Space space, const TrashAmount& trash) {
  const auto usedOf = [](uint64_t all, uint64_t free) { return all - std::min(all, free); };
  const uint64_t bytes = std::min(trash.bytes, usedOf(space.totalBytes, space.freeBytes));
  space.freeBytes += bytes;
  space.availableBytes += bytes;
  space.freeFiles += std::min(trash.objects, usedOf(space.files, space.freeFiles));
  return space;
}

ClusterMap storedMap(const View& view) {
  ClusterMap map;
  map.fsname = fsname(view);
  map.config = clusterConfig(view);
  for (auto& record : osts(view))
    map.osts.push_back(addressInMap(record, false, isGone(map.config, record)));
  std::ranges::sort(map.osts, {}, &OstAddress::index);
  map.featureLevel = featureLevels(view).level;
  return map;
}

}  // namespace

striping::OstSpace Ost::placementSpace() const {
  return {.index = record.index,
          .active = isWritable(),
          .totalBytes = space.totalBytes,
          .availableBytes = space.availableBytes,
          .files = space.files,
          .freeFiles = space.freeFiles,
          .report = reports};
}

OstTable::OstTable(const View& view, kj::Timer& timer, const ServerOptions& options)
    : timer_(timer), term_(options.ostTerm), history_(storedMap(view)) {
  for (auto& record : osts(view)) {
    Ost& ost = osts_[record.index];
    ost.record = record;
    ost.lost = isGone(config(), record);
    if (ost.lost) continue;
    ost.leaseUntil = timer_.now() + term_;
    ost.awaited = true;
    ++awaited_;
  }
}

uint64_t OstTable::registered(OstRecord record, rpc::OssControl::Client control, Space space,
                              uint64_t server, std::vector<std::string> addresses,
                              uint64_t verifier) {
  Ost& ost = osts_[record.index];
  ost.record = std::move(record);
  ost.lost = false;
  setState(ost, true, space);
  if (std::exchange(ost.awaited, false)) --awaited_;
  if (ost.registration == 0) expectedUntil_ = std::max(expectedUntil_, timer_.now() + term_ / 4);
  // The same process is back, so taking its lease has only caused epochs and resyncs.
  if (std::exchange(ost.hasExpired, false) && server != 0 && server == ost.server)
    ost.grace = std::min(ost.grace + term_, kGraceTermsMax * term_);
  ost.server = server;
  ost.dataTag = dataTagOf(verifier);
  ost.addresses = std::move(addresses);
  ost.control = kj::mv(control);
  ost.leaseUntil = timer_.now() + term_;
  ost.registration = ++registrations_;
  lastRegistration_ = timer_.now();
  spdlog::info("{} is up at {} ({} data ports)", ostName(map().fsname, ost.record.index),
               ost.record.host, ost.record.ports.size());
  ostChanged(ost);
  return ost.registration;
}

void OstTable::releaseLease(uint32_t index, uint64_t registration) {
  Ost& ost = osts_.at(index);
  if (ost.registration != registration) return;
  ost.isArriving = false;
  if (ost.active) ost.leaseUntil = timer_.now() + term_;
}

bool OstTable::renew(uint32_t index, uint64_t registration, Space space) {
  if (!measured(index, registration, space)) return false;
  osts_.at(index).leaseUntil = timer_.now() + term_;
  return true;
}

bool OstTable::measured(uint32_t index, uint64_t registration, Space space) {
  auto found = osts_.find(index);
  if (found == osts_.end()) return false;
  Ost& ost = found->second;
  if (ost.registration != registration || !ost.active) return false;
  bool wasUsable = striping::isUsable(ost.placementSpace());
  setState(ost, true, space);
  if (++spaceReports_ * 16 >= osts_.size() ||
      striping::isUsable(ost.placementSpace()) != wasUsable) {
    spaceReports_ = 0;
    ++spaceVersion_;
  }
  return true;
}

// The last report still counts purged files as used, so they stay free until the next one.
void OstTable::setTrash(const std::map<uint32_t, TrashAmount>& amounts) {
  for (auto& [index, ost] : osts_) {
    const auto found = amounts.find(index);
    ost.trash = found == amounts.end() ? TrashAmount{} : found->second;
    const TrashAmount shown{std::max(ost.shownAsFree.bytes, ost.trash.bytes),
                            std::max(ost.shownAsFree.objects, ost.trash.objects)};
    if (std::exchange(ost.shownAsFree, shown) == shown) continue;
    updateSpace(ost, ost.active);
    ++spaceVersion_;
  }
}

void OstTable::setDiskFault(uint32_t index, std::string_view fault) {
  constexpr size_t kFaultBytesMax = 512;
  Ost& ost = osts_.at(index);
  fault = fault.substr(0, kFaultBytesMax);
  if (ost.diskFault == fault) return;
  ost.diskFault = fault;
  if (fault.empty())
    spdlog::info("{} has a working disk again", ostName(map().fsname, index));
  else
    spdlog::error("{} reports a disk failure: {}", ostName(map().fsname, index), fault);
  if (std::exchange(ost.awaited, false)) --awaited_;
  ostChanged(ost);
}

void OstTable::lost(uint32_t index, uint64_t registration, const char* why) {
  auto found = osts_.find(index);
  if (found == osts_.end() || found->second.registration != registration) return;
  if (found->second.active) deactivate(found->second, why);
}

void OstTable::expire(kj::Duration stalled) {
  auto now = timer_.now();
  size_t expected = std::ranges::count_if(osts_, [](auto& each) { return !each.second.lost; });
  bool mostAreBack = 2 * active_ > expected;
  bool othersAreAway = mostAreBack && lastRegistration_ + kLastOneMax + stalled <= now;
  size_t awaitedBefore = awaited_;
  for (auto& [index, ost] : osts_) {
    if (ost.active) expireLease(ost, stalled);
    bool over = ost.leaseUntil <= now;
    if ((over || othersAreAway) && std::exchange(ost.awaited, false)) --awaited_;
  }
  if (awaited_ != awaitedBefore && !settling()) placementChanged_.notify();
  expectedUntil_ = std::min(expectedUntil_ + stalled, began_ + kExpectedTermsMax * term_);
  if (now >= expectedUntil_) expectsOsts_ = false;
}

// Counting on a longer lease is always safe: the OST stops serving by its own clock.
void OstTable::expireLease(Ost& ost, kj::Duration stalled) {
  const auto now = timer_.now();
  // Its renewal may be waiting in the socket.
  ost.leaseUntil = std::min(ost.leaseUntil + stalled, now + term_);
  if (ost.isArriving) return;
  if (now - ost.lateAt > kGraceMemoryTerms * term_) ost.grace = 0 * kj::SECONDS;
  if (ost.leaseUntil > now) return;
  ost.lateAt = now;
  if (lastLate_.server != ost.server) otherLate_ = lastLate_;
  lastLate_ = {ost.server, now};
  // If only one OSS is late, the cluster is not overloaded, and its chains must not wait longer.
  const bool isOverload =
      otherLate_.server != 0 && now - otherLate_.at <= kGraceMemoryTerms * term_;
  if (isOverload && ost.leaseUntil + ost.grace > now) return;
  ost.hasExpired = true;
  deactivate(ost, "its lease expired");
}

kj::Promise<void> OstTable::changed(uint32_t index) {
  return osts_.contains(index) ? ostChanged_[index].wait() : changed();
}

const Ost* OstTable::find(uint32_t index) const {
  auto found = osts_.find(index);
  return found == osts_.end() ? nullptr : &found->second;
}

bool OstTable::servedElsewhere(const OstRecord& record) const {
  auto* known = find(record.index);
  if (known == nullptr || known->record.uuid != record.uuid) return false;
  bool moved = known->record.host != record.host || known->record.ports != record.ports;
  return moved && (known->active || known->leaseUntil > timer_.now());
}

kj::Maybe<rpc::OssControl::Client> OstTable::control(uint32_t index) {
  auto found = osts_.find(index);
  if (found == osts_.end()) return nullptr;
  return found->second.control.map([](rpc::OssControl::Client& control) { return control; });
}

void OstTable::setMdts(std::vector<MdtAddress> mdts) {
  if (mdts == map().mdts) return;
  history_.setMdts(std::move(mdts));
  newVersion();
}

void OstTable::setConfig(ClusterConfig config) {
  if (config == map().config) return;
  history_.setConfig(std::move(config));
  for (auto& [index, ost] : osts_) setLost(ost, isGone(map().config, ost.record));
  newVersion();
}

// The OST can be active here if it has been removed, or has lost contact only with MDT0.
void OstTable::setLost(Ost& ost, bool lost) {
  if (std::exchange(ost.lost, lost) == lost) return;
  const auto name = ostName(map().fsname, ost.record.index);
  if (lost) {
    if (config().isRemoved(ost.record.index))
      spdlog::info("{} has been removed from the file system", name);
    else
      spdlog::warn("{} is declared lost; target {} is refused from now on", name, ost.record.uuid);
    setState(ost, false, {});
    ost.control = nullptr;
    if (std::exchange(ost.awaited, false)) --awaited_;
  } else {
    spdlog::info("{} is no longer declared lost", name);
  }
  ostChanged(ost);
}

void OstTable::setFeatureLevel(FeatureLevel level) {
  if (level == map().featureLevel) return;
  history_.setFeatureLevel(level);
  newVersion();
}

void OstTable::setChains(std::vector<ChainRow> rows) {
  for (auto& row : rows) {
    const uint64_t tag = row.verifier;  // MDT0 has replaced the secret by its data tag
    row = publicRow(std::move(row));
    row.verifier = tag;
  }
  std::erase_if(rows, [&](const ChainRow& row) {
    const auto* known = chain(row.id);
    return known != nullptr && *known == row;
  });
  if (rows.empty()) return;
  for (const auto& row : rows) {
    const auto awaited = chainChanged_.find(row.id.value);
    if (awaited == chainChanged_.end()) continue;
    awaited->second.notify();
    chainChanged_.erase(awaited);
  }
  history_.setChains(std::move(rows));
  newVersion();
}

kj::Promise<void> OstTable::chainChanged(ChainId id) {
  return chain(id) != nullptr ? chainChanged_[id.value].wait() : changed();
}

void OstTable::wantChains(const std::string& pool, uint32_t kind) const {
  const ChainId first = chains::firstOfKind(kind);
  const bool isValid = isParityGroup(first)
                           ? isOffered(codeOf(first)) && map().featureLevel >= kLevelParity
                           : kind >= 2 && kind <= kCopiesMax;
  if (!isValid || wantedChains_.contains({pool, kind})) return;
  const auto exists = [&](const std::string& name) {
    return name.empty() || std::ranges::count(config().pools, name, &Pool::name) != 0;
  };
  if (!exists(pool)) return;
  // This limits the set to the pools that exist.
  std::erase_if(wantedChains_, [&](const ChainKind& each) { return !exists(each.first); });
  wantedChains_.emplace(pool, kind);
  wantedChainsChanged_.notify();
}

std::vector<striping::OstSpace> OstTable::space() const {
  std::vector<striping::OstSpace> space;
  space.reserve(osts_.size());
  for (auto& [index, ost] : osts_) space.push_back(ost.placementSpace());
  return space;
}

void OstTable::setState(Ost& ost, bool active, const Space& space) {
  ost.reported = space;
  ost.shownAsFree = ost.trash;
  updateSpace(ost, active);
  if (active) ++ost.reports;
}

// Keeps the totals current.
void OstTable::updateSpace(Ost& ost, bool active) {
  const Space space = withTrashAsFree(ost.reported, ost.shownAsFree);
  for (auto field : {&Space::totalBytes, &Space::freeBytes, &Space::availableBytes, &Space::files,
                     &Space::freeFiles}) {
    if (ost.active) totalSpace_.*field -= ost.space.*field;
    if (active) totalSpace_.*field += space.*field;
  }
  active_ = active_ - ost.active + active;
  ost.active = active;
  ost.space = space;
}

void OstTable::deactivate(Ost& ost, const char* why) {
  setState(ost, false, ost.reported);
  ost.control = nullptr;
  spdlog::warn("{} is down: {}", ostName(map().fsname, ost.record.index), why);
  ostChanged(ost);
}

void OstTable::ostChanged(const Ost& ost) {
  OstAddress address = addressInMap(ost.record, ost.active, ost.lost);
  address.addresses = ost.addresses;
  address.dataTag = ost.dataTag;
  history_.setOst(std::move(address));
  ostChanged_[ost.record.index].notify();
  newVersion();
}

void OstTable::newVersion() {
  ++spaceVersion_;
  changed_.notify();
  if (!settling()) placementChanged_.notify();
  onChange_();
}

std::string ostName(const std::string& fsname, uint32_t index) {
  return fmt::format("{}-OST{:04x}", fsname, index);
}

}  // namespace trainfs::mds
