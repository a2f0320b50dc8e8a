#include "mds/maintenance/trash/trash_walk.h"

#include <dirent.h>

#include <algorithm>
#include <span>
#include <utility>

#include "mds/state/model/protection.h"
#include "mds/state/model/seals.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/trash/former_stripes.h"
#include "mds/state/namespace/trash/removed_names.h"
#include "protocol/permissions.h"
#include "striping/directory_stripes.h"

namespace trainfs::mds {
namespace {

// A round runs on the event loop. Each record that it looks up costs 1.
constexpr size_t kTrashRoundCostMax = 4096;
constexpr size_t kLiveEntriesPerCost = 16;
constexpr uint16_t kAfterAllMdts = UINT16_MAX;

std::string joinTrashPath(const std::string& directory, const std::string& name) {
  return directory.empty() ? name : directory + "/" + name;
}

// The time of the last version of the name before an older directory. A restore of several removals
// merges such directories.
uint64_t skipOlderFiles(const View& view, const RemovedNameId& id) {
  uint64_t last = id.timeNs;
  view.scan(removedNameKey(id) + '\0', removedNamesPrefix(id.directory, id.name),
            [&](std::string_view key, std::string_view value) {
              const auto older = parseRemovedNameKey(key);
              const auto name = decodeRemovedName(value);
              if (name && name->type == DT_DIR) return false;
              if (older) last = older->timeNs;
              return true;
            });
  return last;
}

}  // namespace

std::vector<std::string> namesInTrashPath(std::string_view path) {
  std::vector<std::string> names;
  for (size_t begin = 0; begin < path.size(); begin += names.back().size() + 1)
    names.emplace_back(path.substr(begin, path.find('/', begin) - begin));
  return names;
}

// Its own MDT keeps the names that were removed before it was striped.
std::vector<uint16_t> trashMdtsOf(const InodeRecord& directory) {
  const InodeId inode = directory.attributes.inode;
  auto mdts = striping::mdtsOf(directory.stripes, inode);
  if (std::ranges::count(mdts, inode.birthMdt()) == 0) mdts.push_back(inode.birthMdt());
  std::ranges::sort(mdts);
  return mdts;
}

TrashWalk::TrashWalk(const Context& context)
    : view_(context.view),
      part_(context.part),
      request_(context.part.request),
      surroundings_(context.surroundings),
      user_(context.part),
      mdt_(mdtIndex(context.view)),
      names_(namesInTrashPath(request_.path)) {}

Result<TrashPlan> TrashWalk::run() {
  auto positions = decodeTrashCursor(request_.cursor);
  if (!positions) return Errno(EINVAL);
  positions_ = *std::move(positions);
  if (positions_.empty()) positions_.emplace_back();
  plan_.page = surroundings_.page;
  plan_.page.cursor.clear();
  Level top{.frame = part_.frame};
  if (!(top.frame.isStripe ? walkEntries(top) : walkDirectory(top)))
    plan_.page.cursor = encodeTrashCursor(positions_);
  return std::move(plan_);
}

// ---- directories ----

bool TrashWalk::walkDirectory(Level& level) {
  auto& frame = level.frame;
  if (at(level).phase == TrashPosition::kEntering && (isFull() || awaits(frame.directory)))
    return false;
  const auto source = findRestoreSource(view_, frame.directory);
  if (!source || !source->record.isDirectory()) return true;
  const auto& attributes = source->record.attributes;
  const auto acl = accessAclIn(source->acls);
  frame.isLive = source->isLinked;
  const bool isOwn = !frame.isLive && user_.controls(attributes);
  frame.mayList = isOwn || user_.may(attributes, acl, kMayRead);
  const bool maySearch = isOwn || user_.may(attributes, acl, kMayExecute);
  if (!maySearch || isSealed(attributes)) return true;
  enter(level, *source);
  if (at(level).phase == TrashPosition::kEntering) {
    ++cost_;
    ++plan_.page.visited;
    moveTo(level, {.phase = TrashPosition::kStarting});
  }
  return walkStripes(level, *source) && !isFull() && leave(level, *source) != Next::kStop;
}

bool TrashWalk::walkStripes(Level& level, const RestoreSource& source) {
  auto mdts = trashMdtsOf(source.record);
  for (const uint16_t mdt : formerMdtsOf(view_, level.frame.directory)) mdts.push_back(mdt);
  std::ranges::sort(mdts);
  for (const uint16_t mdt : mdts) {
    if (mdt < at(level).mdt) continue;
    if (mdt > at(level).mdt) moveTo(level, {.mdt = mdt, .phase = TrashPosition::kStarting});
    if (at(level).phase == TrashPosition::kDone) continue;
    if (mdt != mdt_) return handOver(mdt, level, true);
    if (!walkEntries(level)) return false;
  }
  moveTo(level, {.mdt = kAfterAllMdts, .phase = TrashPosition::kDone});
  return true;
}

bool TrashWalk::walkEntries(Level& level) {
  const auto nextPhase = [&](TrashPosition::Phase phase) {
    moveTo(level, {.mdt = mdt_, .phase = phase});
  };
  if (at(level).phase <= TrashPosition::kStarting) {
    if (isFull() || awaits(level.frame.directory)) return false;
    nextPhase(TrashPosition::kRemoved);
  }
  if (at(level).phase == TrashPosition::kRemoved) {
    if (!walkRemoved(level)) return false;
    if (!isOnPath(level) && level.frame.mayList) endEntries(level);
    nextPhase(TrashPosition::kLive);
  }
  if (at(level).phase == TrashPosition::kLive && !walkLive(level)) return false;
  nextPhase(TrashPosition::kDone);
  return true;
}

std::optional<TrashWalk::Level> TrashWalk::childOf(Level& level, const std::string& name,
                                                   InodeId directory) {
  TrashFrame frame{.directory = directory,
                   .path = joinTrashPath(level.frame.path, name),
                   .depth = static_cast<uint16_t>(level.frame.depth + 1),
                   .liveDepth = level.frame.liveDepth};
  const size_t cursorBytes =
      ((frame.depth + 1) * TrashPosition::kFixedBytes) + frame.path.size() + kNameBytesMax;
  if (cursorBytes <= kTrashCursorBytesMax && frame.path.size() <= kTrashPathBytesMax)
    return Level{
        .frame = std::move(frame), .index = level.index + 1, .parent = &level, .name = name};
  notice(TrashNotice::kRefused, level.frame.path, ENAMETOOLONG);
  return std::nullopt;
}

bool TrashWalk::descend(Level& child) {
  if (positions_.size() == child.index) positions_.emplace_back();
  const uint16_t mdt = child.frame.directory.birthMdt();
  return mdt == mdt_ ? walkDirectory(child) : handOver(mdt, child, false);
}

// The other MDT must see what this round changes.
bool TrashWalk::handOver(uint16_t mdt, Level& level, bool isStripe) {
  if (isFull() || prepareHandOver(level) == Next::kStop || hasChanges()) return false;
  const std::span<const TrashPosition> all(positions_);
  TrashHandOver out{.mdt = mdt,
                    .frame = level.frame,
                    .above = encodeTrashCursor(all.first(level.index)),
                    .below = encodeTrashCursor(all.subspan(level.index))};
  out.frame.isStripe = isStripe;
  std::vector<TrashPosition> after(all.begin(), all.begin() + static_cast<ptrdiff_t>(level.index));
  if (isStripe)
    after.push_back({.mdt = mdt, .phase = TrashPosition::kDone});
  else
    after.back().state = TrashPosition::kLeaving;
  out.after = encodeTrashCursor(after);
  plan_.handOver = std::move(out);
  return false;
}

// ---- removed names ----

bool TrashWalk::advanceToRemoved(const Level& level) {
  const InodeId directory = level.frame.directory;
  const auto prefix = isOnPath(level) ? removedNamesPrefix(directory, names_[level.frame.depth])
                                      : removedNamesPrefix(directory);
  const auto from = removedNameKey({directory, at(level).name, at(level).number}) + '\0';
  if (from > prefix && !from.starts_with(prefix)) return false;
  std::optional<RemovedNameId> next;
  view_.scan(std::max(from, prefix), prefix, [&](std::string_view key, std::string_view) {
    next = parseRemovedNameKey(key);
    return !next;
  });
  if (!next) return false;
  moveTo(level, {mdt_, TrashPosition::kRemoved, TrashPosition::kInside, next->name, next->timeNs});
  return true;
}

bool TrashWalk::walkRemoved(Level& level) {
  const auto& frame = level.frame;
  for (bool isSecret = false;;) {
    if (at(level).state == TrashPosition::kAfter) {
      if (isFull()) {
        plan_.hasSecretCursor = isSecret;
        return false;
      }
      if (!advanceToRemoved(level)) return true;
    }
    Removed removed{.id = {frame.directory, at(level).name, at(level).number}};
    auto name = findRemovedName(view_, removed.id);
    isSecret = !frame.mayList;
    if (name && name->isEntry() && (!isOnPath(level) || removed.id.name == names_[frame.depth])) {
      removed.name = *std::move(name);
      removed.path = joinTrashPath(frame.path, removed.id.name);
      const bool maySee = user_.maySee(removed.name);
      const bool matches = request_.filter.matches(removed.name.removal, removed.id.timeNs);
      removed.isSelected = frame.depth + 1U >= names_.size() && maySee && matches;
      if (!visitRemoved(level, removed)) return false;
      if (matches && !maySee && frame.mayList && !isOnPath(level)) passForbidden(level);
      if (maySee) isSecret = false;
      // With a forged cursor, a count would spell out the names.
      if (!isSecret) ++plan_.page.visited;
    } else if (!name && isOnPath(level) && removed.id.name == names_[frame.depth]) {
      passVanished(joinTrashPath(frame.path, removed.id.name));
    }
    if (isOnPath(level)) isSecret = false;  // the request has the name
    // The data of a small file may be in its record.
    const uint64_t sizeBytes = removed.name.sizeBytes;
    cost_ += 1 + (sizeBytes <= kMdtBytesMax ? sizeBytes / (4 * kKiB) : 0);
    finishEntry(level, TrashPosition::kAfter);
    if (removed.isSelected && takesOnlyLatest())
      at(level).number = request_.filter.removal != 0 ? 0 : skipOlderFiles(view_, removed.id);
  }
}

bool TrashWalk::visitRemoved(Level& level, const Removed& removed) {
  if (removed.name.type != DT_DIR) {
    if (!removed.isSelected) return true;
    if (removed.path.size() <= kTrashPathBytesMax) return visitFile(level, removed) != Next::kStop;
    notice(TrashNotice::kRefused, level.frame.path, ENAMETOOLONG);
    return true;
  }
  if (!isOnPath(level) && !level.frame.mayList && !user_.maySee(removed.name)) return true;
  auto child = childOf(level, removed.id.name, removed.name.inode);
  if (!child) return true;
  if (at(level).state == TrashPosition::kInside) {
    child->removed = &removed;
    child->frame.isSelected = removed.isSelected && removed.name.kind == RemovedName::kName;
    const Next next = approach(*child);
    if (next != Next::kGoOn) return next == Next::kSkip;
    if (!descend(*child)) return false;
    finishEntry(level, TrashPosition::kLeaving);
  }
  return !removed.isSelected || (!isFull() && leaveRemoved(removed) != Next::kStop);
}

// ---- directories that exist ----

// A long run of files ends at one of them, so that the round can stop there.
bool TrashWalk::advanceToLive(const Level& level, const InodeRecord& directory) {
  const InodeId inode = level.frame.directory;
  const uint64_t after = at(level).number;
  uint64_t cookie = 0;
  if (isOnPath(level)) {
    const auto entry = findEntry(view_, directory, names_[level.frame.depth]);
    if (entry && after == 0) cookie = placeOfEntry(entry->key).place.cookie();
  } else if (directory.attributes.links > 2 && after < kCookieMax) {
    size_t count = 0;
    view_.scan(entryPlaceKey(inode, EntryPlace::fromCookie(after + 1)), directoryPrefix(inode),
               [&](std::string_view key, std::string_view value) {
                 cookie = parseEntryKey(key).place.cookie();
                 return decodeEntry(value).type != DT_DIR && ++count < kTrashRoundCostMax;
               });
    cost_ += count / kLiveEntriesPerCost;
  }
  if (cookie != 0) moveTo(level, {mdt_, TrashPosition::kLive, TrashPosition::kInside, {}, cookie});
  return cookie != 0;
}

bool TrashWalk::walkLive(Level& level) {
  const auto& frame = level.frame;
  const auto directory = frame.isLive ? findInode(view_, frame.directory) : std::nullopt;
  if (!directory) return true;
  if (!isOnPath(level) && (!frame.mayList || frame.liveDepth + 1 >= request_.depthMax)) return true;
  for (;; finishEntry(level, TrashPosition::kAfter)) {
    if (at(level).state == TrashPosition::kAfter) {
      if (isFull()) return false;
      if (!advanceToLive(level, *directory)) return true;
    }
    if (at(level).state != TrashPosition::kInside) continue;
    const auto entry = entryAt(view_, {frame.directory, EntryPlace::fromCookie(at(level).number)});
    if (!entry || entry->record.type != DT_DIR) continue;
    const std::string name(parseEntryKey(entry->key).name);
    if (isSnapshotsEntry(*directory, name) || (isOnPath(level) && name != names_[frame.depth]))
      continue;
    auto child = childOf(level, name, entry->record.inode);
    if (!child) continue;
    if (!isOnPath(level)) ++child->frame.liveDepth;
    const Next next = approach(*child);
    if (next == Next::kStop || (next == Next::kGoOn && !descend(*child))) return false;
    ++cost_;
  }
}

// ---- the page ----

void TrashWalk::moveTo(const Level& level, TrashPosition position) {
  positions_.resize(level.index + 1);
  at(level) = std::move(position);
}

void TrashWalk::finishEntry(const Level& level, TrashPosition::State state) {
  positions_.resize(level.index + 1);
  at(level).state = state;
}

bool TrashWalk::isFull() const {
  return cost_ >= kTrashRoundCostMax || plan_.actions.size() >= kTrashActionsMax || plan_.joint ||
         reportBytesOf(plan_.page) >= kTrashReportBytes;
}

bool TrashWalk::hasChanges() const {
  return !plan_.actions.empty() || plan_.joint;
}

std::optional<KeptFacts> TrashWalk::factsOf(uint16_t mdt, InodeId inode) {
  if (mdt == mdt_) {
    if (awaits(inode)) return std::nullopt;
    return describeKept(view_, inode, surroundings_.isLost);
  }
  const auto known = surroundings_.kept.find({mdt, inode});
  if (known != surroundings_.kept.end()) return known->second;
  plan_.wantedKept = {mdt, inode};
  return std::nullopt;
}

bool TrashWalk::awaits(InodeId inode) {
  if (surroundings_.isBusy(inode)) plan_.busy = inode;
  return plan_.busy != kNoInode;
}

void TrashWalk::notice(TrashNotice::Kind kind, const std::string& path, uint64_t number) {
  plan_.page.notices.push_back({kind, path, number});
}

TrashCounts TrashWalk::countsOf(const RemovedName& name) {
  if (name.kind != RemovedName::kName) return {};
  if (name.type == DT_DIR) return {.directories = 1};
  return {.files = 1, .bytes = name.sizeBytes};
}

}  // namespace trainfs::mds
