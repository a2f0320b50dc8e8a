#include "mds/maintenance/trees/tree_walk.h"

#include <utility>

#include "mds/state/model/protection.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/directory.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

// A page is about 10 ms of work: 1,024 entries that stay as they are, or 256 that change.
constexpr size_t kTreePageCost = 1024, kTreeActionCost = 3, kTreeBytesPerCost = 1024;
// The inode of the listed directory, the cookie, and whether the target is being listed.
constexpr size_t kTreeLevelBytes = 17;
constexpr size_t kTreeDepthMax = kTreeCursorBytesMax / kTreeLevelBytes;

std::optional<Entry> entryAfter(const View& view, const InodeRecord& directory, uint64_t cookie) {
  std::optional<Entry> next;
  if (cookie >= kCookieMax) return next;
  const InodeId id = directory.attributes.inode;
  view.scan(entryPlaceKey(id, EntryPlace::fromCookie(cookie + 1)), directoryPrefix(id),
            [&](std::string_view key, std::string_view value) {
              if (isSnapshotsEntry(directory, parseEntryKey(key).name)) return true;
              next = {std::string(key), decodeEntry(value)};
              return false;
            });
  return next;
}

}  // namespace

Result<TreePlan> TreeWalk::run() {
  if (auto resumed = resume(); !resumed) return resumed.error();
  while (!levels_.empty() && cost_ < kTreePageCost && plan_.page.skipped.empty()) advance();
  plan_.page.cursor = cursor();
  return std::move(plan_);
}

Result<InodeRecord> TreeWalk::loadTop(InodeId inode) {
  auto record = loadInode(view_, inode);
  if (!record) return record;
  if (!record->isDirectory()) return Errno(ENOTDIR);
  if (record->attributes.links == 0) return Errno(ESTALE);
  if (!record->stripes.empty()) return Errno(EXDEV);
  if (isBusy_(inode)) plan_.busy.insert(inode);
  return record;
}

// The cursor comes from a client, so each directory in it is reached and checked again. One that
// has been moved or changed counts as not visited.
Status TreeWalk::resume() {
  if (step_.cursor.size() > kTreeCursorBytesMax || step_.cursor.size() % kTreeLevelBytes != 0)
    return Errno(EINVAL);
  Level top{.listsTarget = !hasSource(step_.work)};
  if (hasSource(step_.work)) {
    auto source = loadTop(step_.source);
    if (!source) return source.error();
    top.source = *std::move(source);
  }
  auto target = loadTop(step_.target);
  if (!target) return target.error();
  top.target = *std::move(target);
  if (auto admitted = admit(top); !admitted) return admitted;
  levels_.push_back(std::move(top));
  Reader reader(step_.cursor);
  for (size_t depth = 0; depth < step_.cursor.size() / kTreeLevelBytes; ++depth) {
    const InodeId listed{reader.get<uint64_t>()};
    if (depth != 0 && !reenter(listed)) {
      levels_.back().cookie -= levels_.back().cookie == 0 ? 0 : 1;
      break;
    }
    Level& level = levels_.back();
    level.cookie = std::min(reader.get<uint64_t>(), kCookieMax);
    level.listsTarget = reader.get<uint8_t>() != 0 || !level.source;
  }
  return Done{};
}

bool TreeWalk::reenter(InodeId listed) {
  const Level& parent = levels_.back();
  const InodeRecord& directory = parent.source ? *parent.source : parent.target;
  const auto entry =
      entryAt(view_, {directory.attributes.inode, EntryPlace::fromCookie(parent.cookie)});
  if (!entry || entry->record.inode != listed) return false;
  const std::string name(parseEntryKey(entry->key).name);
  Named source = parent.source ? find(*parent.source, name) : Named{};
  Named target = find(parent.target, name);
  if (!target.isDirectory() || (parent.source && !source.isDirectory()) || !hasRoomBelow(name) ||
      !mayEnter(source.record ? &*source.record : nullptr, *target.record))
    return false;
  descend({.name = name, .source = std::move(source.record), .target = *std::move(target.record)});
  return true;
}

void TreeWalk::advance() {
  Level& level = levels_.back();
  ++cost_;
  const auto entry =
      entryAfter(view_, level.listsTarget ? level.target : *level.source, level.cookie);
  if (!entry) {
    if (!level.listsTarget && !level.isNew) {
      level.listsTarget = true;
      level.cookie = 0;
      return;
    }
    const Level left = std::move(level);
    levels_.pop_back();
    if (!levels_.empty()) leave(levels_.back(), left);
    return;
  }
  const auto [place, text] = parseEntryKey(entry->key);
  const std::string name(text);
  level.cookie = place.cookie();
  if (level.listsTarget && level.source && !isSnapshotsEntry(*level.source, name))
    if (const auto twin = findEntry(view_, *level.source, name);
        twin && twin->record.inode != step_.passedOver)
      return;  // it was visited with the source
  ++plan_.page.totals.entries;
  if (level.listsTarget) return visit(level, name, {}, load(entry->record));
  if (entry->record.inode == step_.passedOver) return;
  // An ordinary directory of the source can have the name of the target's snapshots.
  if (isSnapshotsEntry(level.target, name)) return skip(name);
  visit(level, name, load(entry->record), level.isNew ? Named{} : find(level.target, name));
}

TreeWalk::Named TreeWalk::load(const EntryRecord& entry) {
  if (isBusy_(entry.inode)) plan_.busy.insert(entry.inode);
  auto record = findInode(view_, entry.inode);
  if (record && !record->stripes.empty()) record.reset();
  if (record) addCost(record->layout.size() + record->target.size());
  return {true, std::move(record)};
}

TreeWalk::Named TreeWalk::find(const InodeRecord& directory, const std::string& name) {
  if (isSnapshotsEntry(directory, name)) return {};
  const auto entry = findEntry(view_, directory, name);
  return entry ? load(entry->record) : Named{};
}

bool TreeWalk::hasRoomBelow(const std::string& name) const {
  return levels_.size() < kTreeDepthMax &&
         pathOf(name).size() + 1 + kNameBytesMax <= kTreePathBytesMax;
}

void TreeWalk::descend(Level level) {
  if (!hasRoomBelow(level.name)) return skip(level.name);
  level.listsTarget = !level.source;
  levels_.push_back(std::move(level));
}

void TreeWalk::skip(const std::string& name) {
  plan_.page.skipped = pathOf(name);
}

void TreeWalk::add(TreeAction action) {
  cost_ += kTreeActionCost;
  plan_.actions.push_back(std::move(action));
}

void TreeWalk::addRemoval(Level& level, const std::string& name, InodeId inode) {
  add({.kind = TreeAction::kRemove, .directory = level.targetId(), .name = name, .inode = inode});
  noteChange(level);
}

void TreeWalk::noteChange(Level& level) {
  ++level.changes;
  ++plan_.page.totals.changes;
}

void TreeWalk::noteIfReleased(const InodeRecord& file) {
  if (!isReleased(file)) return;
  const auto record = findOrigin(view_, file.attributes.inode);
  plan_.page.released |= kHasReleasedFiles;
  if (!record || record->origin.version.empty()) plan_.page.released |= kHasUnversionedFiles;
}

void TreeWalk::addCost(size_t bytes) {
  cost_ += bytes / kTreeBytesPerCost;
}

InodeId TreeWalk::provisionalInode() {
  return {kProvisionalInodes | newInodes_++};
}

std::string TreeWalk::pathOf(const std::string& name) const {
  std::string path;
  for (size_t i = 1; i < levels_.size(); ++i) path += levels_[i].name + "/";
  return path + name;
}

std::string TreeWalk::cursor() const {
  Writer writer;
  for (const auto& level : levels_) {
    const auto& listed = level.source ? *level.source : level.target;
    writer.put(listed.attributes.inode.value).put(level.cookie);
    writer.put(static_cast<uint8_t>(level.listsTarget));
  }
  return writer.take();
}

}  // namespace trainfs::mds
