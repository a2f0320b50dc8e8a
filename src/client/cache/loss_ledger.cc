#include "client/cache/loss_ledger.h"

#include <fmt/format.h>

#include <algorithm>
#include <climits>
#include <tuple>

#include "base/escape.h"
#include "client/base/boot_clock.h"

namespace trainfs::client {
namespace {

using LocationSource = Location::Source;

constexpr int64_t kFallbackSeconds = 10;

int64_t secondsSinceBoot() {
  return BootClock::now().time_since_epoch() / std::chrono::seconds(1);
}

std::string describeOwnLoss(const std::string& path, uint8_t parts) {
  return escapeText(path) + ((parts & LossLedger::kData) != 0 ? " (data)" : " (attributes)");
}

std::string describeLostEntry(const std::string& directory, const std::string& name, InodeId made) {
  const std::string path = escapeText((directory == "/" ? "" : directory) + "/" + name);
  if (made == LossLedger::kNewName) return path + " (rename or link)";
  return path + (made == kNoInode ? " (removal)" : " (creation)");
}

}  // namespace

bool Location::mayBeBelow(InodeId directory) const {
  return source == Source::kUnknown || std::ranges::count(ancestors, directory) != 0;
}

bool LossLedger::Site::isWitness(int process) const {
  return witnesses && std::ranges::binary_search(*witnesses, process);
}

// A script's commands are younger than the loss, but their process group is not. `timeout`
// starts a group of its own, but stays in the script's session.
bool LossLedger::Site::isDueTo(CallingProcess caller) const {
  if (!isReported) return true;
  if (std::chrono::seconds(secondsSinceBoot() - seconds) > kWitnessTime) return false;
  if (isWitness(caller.id)) return !toldProcesses.contains(caller.id);
  if (isWitness(caller.group)) return !toldGroups.contains(caller.group);
  return isWitness(caller.session) && !toldSessions.contains(caller.session);
}

LossLedger::Site* LossLedger::find(InodeId id) {
  const auto found = sites_.find(id);
  return found == sites_.end() ? nullptr : &found->second;
}

LossLedger::Entry* LossLedger::find(EntryName entry) {
  Site* site = find(entry.directory);
  if (site == nullptr) return nullptr;
  const auto found = site->entries.find(entry.name);
  return found == site->entries.end() ? nullptr : &found->second;
}

// ---- adding ----

LossLedger::Site& LossLedger::renew(InodeId id, Part part) {
  const auto [at, isNew] = sites_.try_emplace(id);
  if (isNew) ++size_;
  Site& site = at->second;
  if (site.isReported) site.logged = Logged::kNot;
  site.parts |= part;
  if (part == kLink) mayHaveLostLinks_ = true;
  site.seconds = secondsSinceBoot();
  site.number = static_cast<uint32_t>(count_);
  site.location.source = std::min(site.location.source, LocationSource::kLastSeen);
  site.refusedAt = kNoInode;
  site.isReported = false;
  site.listedAt.reset();
  site.toldProcesses.clear();
  site.toldGroups.clear();
  site.toldSessions.clear();
  record(id, site);
  return site;
}

void LossLedger::add(InodeId inode, Part part) {
  MutexLock lock(mutex_);
  makeRoom();
  renew(inode, part);
  ++count_;
  lock.unlock();
  listener_();
}

void LossLedger::addEntry(EntryName entry, InodeId made, const Witnesses& witnesses) {
  MutexLock lock(mutex_);
  makeRoom();
  Site& site = renew(entry.directory, kEntries);
  site.witnesses = witnesses;
  const auto [at, isNew] = site.entries.try_emplace(std::string(entry.name));
  if (isNew) ++size_;
  origins_.erase(at->second.made);
  at->second = {.made = made, .number = ++count_, .record = std::move(at->second.record)};
  if (made != kNoInode) origins_[made] = {entry.directory, at->first};
  record(entry, at->second);
  lock.unlock();
  listener_();
}

// It frees a quarter at once, because it sorts all sites.
void LossLedger::makeRoom() {
  if (size_ + 2 <= kLossesMax) return;
  std::vector<std::tuple<bool, int64_t, InodeId>> order;
  for (const auto& [id, site] : sites_)
    if (id != kAnywhere) order.emplace_back(!site.isSettled(), site.seconds, id);
  std::ranges::sort(order);
  for (const auto& [isUnsettled, seconds, id] : order) {
    if (size_ <= kLossesMax / 4 * 3) return;
    if (isUnsettled) renew(kAnywhere, kData);
    erase(id);
  }
}

// ---- refusing calls ----

bool LossLedger::tell(InodeId id, CallingProcess caller) {
  Site* site = find(id);
  if (site == nullptr || !site->isDueTo(caller)) return false;
  if (site->isWitness(caller.id)) site->toldProcesses.insert(caller.id);
  if (site->isWitness(caller.group)) site->toldGroups.insert(caller.group);
  if (site->isWitness(caller.session)) site->toldSessions.insert(caller.session);
  site->isReported = true;
  record(id, *site);
  return true;
}

bool LossLedger::refusesChangeIn(InodeId directory, CallingProcess caller) {
  const MutexLock lock(mutex_);
  const Site* site = find(directory);
  return site != nullptr && (site->parts & kEntries) != 0 && tell(directory, caller);
}

bool LossLedger::refusesSyncOf(InodeId inode, CallingProcess caller) {
  const MutexLock lock(mutex_);
  return tell(inode, caller) || tell(kAnywhere, caller);
}

bool LossLedger::refusesSyncOf(EntryName entry, CallingProcess caller) {
  const MutexLock lock(mutex_);
  Entry* lost = find(entry);
  if (lost == nullptr) return false;
  const bool isFirst = !std::exchange(lost->isSyncRefused, true);
  record(entry, *lost);
  return tell(entry.directory, caller) || isFirst;
}

bool LossLedger::refusesMoveOf(EntryName entry) {
  const MutexLock lock(mutex_);
  Entry* lost = find(entry);
  if (lost == nullptr || std::exchange(lost->isRenameRefused, true)) return false;
  record(entry, *lost);
  return true;
}

bool LossLedger::guards(InodeId id, const Site& site, InodeId moved) {
  if (!site.isIncomplete() || site.refusedAt == id || site.refusedAt == moved) return false;
  if (id == moved) return true;
  if (site.location.source == LocationSource::kUnknown) return site.refusedAt == kNoInode;
  const auto& ancestors = site.location.ancestors;
  return std::ranges::find(ancestors, moved) < std::ranges::find(ancestors, site.refusedAt);
}

bool LossLedger::refusesMoveOf(InodeId inode, bool isDirectory, CallingProcess caller) {
  const MutexLock lock(mutex_);
  bool refuses = false;
  auto [at, end] =
      isDirectory ? std::pair(sites_.begin(), sites_.end()) : sites_.equal_range(inode);
  for (; at != end; ++at) {
    auto& [id, site] = *at;
    if (!guards(id, site, inode)) continue;
    refuses = true;
    site.refusedAt = inode;
    record(id, site);
    // The caller may have nothing to do with a loss whose place is unknown.
    if (id == inode || site.location.source != LocationSource::kUnknown) tell(id, caller);
  }
  return refuses;
}

bool LossLedger::dropLostLink(InodeId file) {
  const MutexLock lock(mutex_);
  Site* site = find(file);
  if (site == nullptr || (site->parts & kLink) == 0) return false;
  site->parts &= ~kLink;
  if (site->parts == 0)
    erase(file);
  else
    record(file, *site);
  return true;
}

// The report of that entry covers all that was in the inode.
bool LossLedger::isInLostEntry(InodeId id) const {
  return origins_.contains(id) && sites_.at(id).location.source == LocationSource::kGone;
}

std::vector<std::string> LossLedger::listUnreported() {
  constexpr int64_t kRepeatSeconds = 600;
  return listUnlessBefore(secondsSinceBoot() - kRepeatSeconds);
}

std::vector<std::string> LossLedger::takeUnreported() {
  return listUnlessBefore(INT64_MAX);
}

std::vector<std::string> LossLedger::listUnlessBefore(int64_t seconds) {
  const MutexLock lock(mutex_);
  std::vector<std::string> lines;
  for (auto& [id, site] : sites_) {
    if (site.isReported || isInLostEntry(id) || site.listedAt.value_or(seconds) < seconds) continue;
    const std::string path = pathOf(id);
    if (site.hasOwnLoss()) lines.push_back(describeOwnLoss(path, site.parts));
    for (const auto& [name, entry] : site.entries)
      lines.push_back(describeLostEntry(path, name, entry.made));
    if (!site.listedAt) site.listedAt = secondsSinceBoot();
  }
  return lines;
}

void LossLedger::noteRefusedTarget(int process, EntryName target, bool wasLink) {
  constexpr size_t kTargetsMax = 1024;
  const MutexLock lock(mutex_);
  if (refusedTargets_.size() == kTargetsMax) refusedTargets_.erase(refusedTargets_.begin());
  hasRefusedTargets_ = true;
  refusedTargets_[process] = {target.directory, std::string(target.name), wasLink,
                              secondsSinceBoot()};
}

std::optional<LossLedger::RefusedTarget> LossLedger::refusedTargetOf(int process) const {
  const MutexLock lock(mutex_);
  const auto found = refusedTargets_.find(process);
  if (found == refusedTargets_.end() ||
      secondsSinceBoot() - found->second.seconds > kFallbackSeconds)
    return std::nullopt;
  return found->second;
}

void LossLedger::dropRefusedTarget(int process) {
  const MutexLock lock(mutex_);
  refusedTargets_.erase(process);
}

bool LossLedger::isDue(InodeId inode, CallingProcess caller) const {
  const MutexLock lock(mutex_);
  const auto found = sites_.find(inode);
  return found != sites_.end() && found->second.isDueTo(caller);
}

bool LossLedger::hasEntriesIn(InodeId directory) const {
  const MutexLock lock(mutex_);
  const auto [first, end] = directory == kNoInode ? std::pair(sites_.begin(), sites_.end())
                                                  : sites_.equal_range(directory);
  return std::any_of(first, end, [](const auto& each) { return !each.second.entries.empty(); });
}

void LossLedger::noteReported(InodeId inode) {
  const MutexLock lock(mutex_);
  tell(inode, {});
}

// ---- replacing ----

// Returns the inode that the lost change has made.
InodeId LossLedger::eraseEntry(Site& site, Entries::iterator entry) {
  const InodeId made = entry->second.made;
  origins_.erase(made);
  site.entries.erase(entry);
  --size_;
  return made;
}

// With the inodes below it that the MDS never had.
void LossLedger::erase(InodeId top) {
  for (std::vector<InodeId> left{top}; !left.empty();) {
    const InodeId id = left.back();
    left.pop_back();
    Site* site = find(id);
    if (site == nullptr || (id != top && site->location.source != LocationSource::kGone)) continue;
    while (!site->entries.empty()) left.push_back(eraseEntry(*site, site->entries.begin()));
    sites_.erase(id);
    --size_;
  }
}

// A directory that is made again still lacks what was in the lost one.
void LossLedger::adopt(InodeId lost, InodeId made, const Site& parent) {
  auto node = sites_.extract(lost);
  node.key() = made;
  Site& site = sites_.insert(std::move(node)).position->second;
  site.parts = kEntries;
  site.location = {};
  site.isReported = parent.isReported;
  site.toldProcesses = parent.toldProcesses;
  site.toldGroups = parent.toldGroups;
  site.toldSessions = parent.toldSessions;
  record(made, site);
  for (auto& [name, entry] : site.entries) {
    if (entry.made != kNoInode) origins_[entry.made] = {made, name};
    record({made, name}, entry);
  }
}

void LossLedger::noteEntryChanged(EntryName entry, InodeId directory, uint64_t before) {
  MutexLock lock(mutex_);
  if (const Entry* lost = find(entry); lost == nullptr || lost->number > before) return;
  Site& site = sites_.at(entry.directory);
  const InodeId made = eraseEntry(site, site.entries.find(entry.name));
  const Site* below = find(made);
  if (below != nullptr && below->location.source != LocationSource::kMds) {
    if (directory != kNoInode && !below->entries.empty() && !sites_.contains(directory))
      adopt(made, directory, site);
    else if (below->location.source == LocationSource::kGone)
      erase(made);
  }
  lock.unlock();
  repairListener_();
}

// If its creation was in doubt, the MDS has it after all.
void LossLedger::noteEmptied(InodeId file) {
  MutexLock lock(mutex_);
  if (!origins_.contains(file) && !sites_.contains(file)) return;
  if (const auto origin = origins_.find(file); origin != origins_.end()) {
    Site& site = sites_.at(origin->second.first);
    eraseEntry(site, site.entries.find(origin->second.second));
  }
  if (const Site* site = find(file); site != nullptr && site->parts == kData) erase(file);
  lock.unlock();
  repairListener_();
}

void LossLedger::noteRemoved(InodeId inode) {
  MutexLock lock(mutex_);
  if (!sites_.contains(inode)) return;
  erase(inode);
  lock.unlock();
  repairListener_();
}

void LossLedger::expire() {
  const MutexLock lock(mutex_);
  const int64_t oldest = secondsSinceBoot() - std::chrono::seconds(kWitnessTime).count();
  std::vector<InodeId> expired;
  for (const auto& [id, site] : sites_)
    if (site.isSettled() && site.seconds < oldest) expired.push_back(id);
  for (const InodeId id : expired) erase(id);
  mayHaveLostLinks_ = std::ranges::any_of(
      sites_, [](const auto& each) { return (each.second.parts & kLink) != 0; });
  std::erase_if(refusedTargets_, [](const auto& each) {
    return secondsSinceBoot() - each.second.seconds > kFallbackSeconds;
  });
  hasRefusedTargets_ = !refusedTargets_.empty();
}

// ---- locations ----

std::vector<InodeId> LossLedger::unlocated(size_t most, std::optional<LocationSource> only) const {
  const MutexLock lock(mutex_);
  std::vector<InodeId> ids;
  for (const auto& [id, site] : sites_) {
    const LocationSource source = site.location.source;
    const bool isWanted = only ? source == *only : source < LocationSource::kMds;
    if (id != kAnywhere && isWanted && ids.size() < most) ids.push_back(id);
  }
  return ids;
}

std::vector<InodeId> LossLedger::guarding(InodeId directory, size_t most) const {
  const MutexLock lock(mutex_);
  std::vector<InodeId> ids;
  for (const bool isBelow : {true, false})
    for (const auto& [id, site] : sites_)
      if (ids.size() < most && id != kAnywhere && site.isIncomplete() &&
          (isBelow || site.refusedAt == kNoInode) &&
          site.location.source != LocationSource::kGone && guards(id, site, directory) == isBelow)
        ids.push_back(id);
  return ids;
}

void LossLedger::setLocation(InodeId inode, Location location) {
  const MutexLock lock(mutex_);
  Site* site = find(inode);
  if (site == nullptr || location.source < site->location.source) return;
  if (location.source == LocationSource::kGone && site->entries.empty()) return erase(inode);
  site->location = std::move(location);
}

std::vector<LossLedger::Notice> LossLedger::notices(std::chrono::seconds age) const {
  const MutexLock lock(mutex_);
  const int64_t oldest = secondsSinceBoot() - age.count();
  std::vector<Notice> found;
  for (const auto& [id, site] : sites_) {
    if (id == kAnywhere || !site.isIncomplete() || site.seconds < oldest ||
        site.location.source == LocationSource::kGone)
      continue;
    // The numbers start over when the client restarts. No stamp is 0.
    const uint64_t stamp = (static_cast<uint64_t>(site.seconds + 1) << 32U) | site.number;
    found.push_back({id, stamp});
    for (InodeId below = id; const InodeId above : site.location.ancestors)
      if (std::exchange(below, above).birthMdt() != above.birthMdt())
        found.push_back({above, stamp});
  }
  return found;
}

// It does not begin with a slash if the path is unknown.
std::string LossLedger::pathOf(InodeId id) const {
  if (id == kAnywhere) return "<further files>";
  std::string below;
  for (;;) {
    const std::string& path = sites_.at(id).location.path;
    if (!path.empty()) return path == "/" && !below.empty() ? below : path + below;
    const auto origin = origins_.find(id);
    if (origin == origins_.end() || below.size() > PATH_MAX)
      return fmt::format("<inode {:#x}>{}", id.value, below);
    below.insert(0, "/" + origin->second.second);
    id = origin->second.first;
  }
}

std::vector<std::string> LossLedger::takeUnlogged() {
  const MutexLock lock(mutex_);
  std::vector<std::string> lines;
  for (auto& [id, site] : sites_) {
    const std::string path = pathOf(id);
    const Logged now = path.starts_with('/') ? Logged::kByPath : Logged::kByNumber;
    const auto isNews = [now](Logged& logged) {
      return std::exchange(logged, std::max(logged, now)) < now;
    };
    if (site.hasOwnLoss() && isNews(site.logged))
      lines.push_back(describeOwnLoss(path, site.parts));
    for (auto& [name, entry] : site.entries)
      if (isNews(entry.logged)) lines.push_back(describeLostEntry(path, name, entry.made));
  }
  return lines;
}

// ---- restarts ----

void LossLedger::record(InodeId id, Site& site) {
  if (records_ == nullptr) return;
  records_->raiseVersion(LostChangeRecord::kFirstVersion);
  site.record = {records_,
                 {.inode = id,
                  .other = site.refusedAt,
                  .seconds = site.seconds,
                  .parts = site.parts,
                  .isReported = site.isReported}};
}

void LossLedger::record(EntryName name, Entry& entry) {
  LostChangeRecord value{.inode = name.directory,
                         .other = entry.made,
                         .parts = kEntries,
                         .isReported = entry.isSyncRefused,
                         .isRenameRefused = entry.isRenameRefused};
  value.nameBytes = static_cast<uint8_t>(name.name.copy(value.name.data(), kNameBytesMax));
  entry.record = {records_, value};
}

// A crash can leave two records of one loss. It then counts as unreported.
void LossLedger::inherit(const Witnesses& witnesses) {
  const MutexLock lock(mutex_);
  for (auto& found : records_->take<LostChangeRecord>()) {
    const auto [at, isNew] = sites_.try_emplace(found->inode);
    if (isNew) ++size_;
    Site& site = at->second;
    site.parts |= found->parts;
    if ((site.parts & kLink) != 0) mayHaveLostLinks_ = true;
    if ((site.parts & kEntries) != 0) site.witnesses = witnesses;
    if (found->nameBytes != 0 || found->parts != kEntries) ++count_;
    if (found->nameBytes == 0) {
      site.seconds = std::max(site.seconds, found->seconds);
      site.isReported = !site.record && found->isReported;
      site.refusedAt = site.record ? kNoInode : found->other;
      if (site.isReported) site.logged = Logged::kByPath;
      record(found->inode, site);
      continue;
    }
    const std::string name(found->name.data(), found->nameBytes);
    const auto [entry, isOnly] = site.entries.try_emplace(name);
    if (isOnly) ++size_;
    origins_.erase(entry->second.made);
    entry->second = {.made = found->other,
                     .isSyncRefused = isOnly && found->isReported,
                     .isRenameRefused = isOnly && found->isRenameRefused};
    if (found->other != kNoInode) origins_[found->other] = {found->inode, name};
    record({found->inode, name}, entry->second);
  }
}

}  // namespace trainfs::client
