// The walk that restores. Each level has a target, the existing directory that gets its entries. A
// selected directory gets one at once, and any other when an entry below needs it.
#include <dirent.h>
#include <linux/fs.h>

#include <algorithm>
#include <span>
#include <utility>

#include "mds/maintenance/trash/trash_walk.h"
#include "mds/maintenance/trees/tree_plan.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/trash/removed_names.h"
#include "protocol/permissions.h"

namespace trainfs::mds {
namespace {

// As errors within this file.
constexpr Errno kWalkMustStop(EINPROGRESS), kSourceHasExpired(ENODATA);

// The notes of the removals that the filter selects. A note has no time of its own, but its mtime
// is from before its removal.
std::span<const RemovalNote> selectNotes(const RemovalNotes& notes, const TrashFilter& filter) {
  for (size_t i = notes.size(); i-- > 0;) {
    if (notes[i].removal == filter.removal) return std::span(notes).subspan(i, 1);
    if (filter.removal == 0 && (i == 0 || trashTimeOf(notes[i].mtime) < filter.sinceNs))
      return std::span(notes).subspan(i);
  }
  return {};
}

uint64_t countMissedIn(const RemovalNotes& notes, const TrashFilter& filter) {
  uint64_t missed = 0;
  for (const auto& note : selectNotes(notes, filter)) missed += note.missed;
  return missed;
}

// It keeps its project, unless it comes to a directory that passes on another than its old one did.
uint32_t projectOfRestored(const Attributes& source, const RemovedName* name,
                           const Attributes& directory) {
  const bool adopts = (directory.flags & FS_PROJINHERIT_FL) != 0 &&
                      (name == nullptr || name->inheritedProject != directory.project);
  return adopts ? directory.project : source.project;
}

class TrashRestoring final : public TrashWalk {
 public:
  using TrashWalk::TrashWalk;

 private:
  bool takesOnlyLatest() const override { return true; }

  // ---- directories ----

  Next approach(Level& child) override {
    auto& frame = child.frame;
    const auto& parent = child.parent->frame;
    if (request_.to.empty() && child.removed == nullptr && parent.target == parent.directory) {
      frame.target = frame.directory;
      return Next::kGoOn;
    }
    if (const auto id = placeOf(*child.parent, child.name); id.first != kNoInode) {
      const auto place = lookUp(id);
      if (place.errnoOrZero() == kWalkMustStop.code()) return Next::kStop;
      if (place && place->name.entry && place->name.entry->type == DT_DIR)
        frame.target = place->name.entry->inode;
    }
    return frame.isSelected ? report(makeTarget(child), frame.path) : Next::kGoOn;
  }

  void enter(Level& level, const RestoreSource& source) override {
    auto& frame = level.frame;
    frame.isOwnTarget |= frame.target != kNoInode && source.restoredAs == frame.target;
    frame.owner = source.record.attributes.uid;
  }

  // The entries of other users do not make the restore of a shared directory a partial one.
  void passForbidden(const Level& level) override {
    const auto& frame = level.frame;
    if (!frame.isSelected && (frame.isLive || request_.filter.removal == 0)) return;
    const auto& notices = plan_.page.notices;
    if (notices.empty() || notices.back().path != frame.path)
      notice(TrashNotice::kRefused, frame.path, EACCES);
  }

  // The notes of an existing directory never expire, so only a certain match counts. They come
  // after the entries, which can be purged while the walk is in the directory.
  void endEntries(const Level& level) override {
    if (request_.filter.removal == 0) return;
    const auto notes = removalNotesOf(view_, level.frame.directory);
    if (const uint64_t missed = notes ? countMissedIn(*notes, request_.filter) : 0; missed != 0)
      notice(TrashNotice::kIncomplete, level.frame.path, missed);
  }

  // The notes that counted its purged entries have gone with it. Further down, the directory above
  // counts such an entry.
  void passVanished(const std::string& path) override { notice(TrashNotice::kExpired, path); }

  Next prepareHandOver(Level& level) override {
    if (!surroundings_.makesTarget) return Next::kGoOn;
    const Status made = makeTarget(level);
    if (made.errnoOrZero() == kWalkMustStop.code()) return Next::kStop;
    if (!made) level.frame.targetError = made.errnoOrZero();
    return Next::kGoOn;
  }

  Next leave(Level& level, const RestoreSource& source) override {
    const auto& frame = level.frame;
    if (!frame.isSelected || !frame.isOwnTarget) return Next::kGoOn;
    std::optional<Time> mtime;
    for (const uint16_t mdt : trashMdtsOf(source.record)) {
      const auto facts = factsOf(mdt, frame.directory);
      if (!facts) return Next::kStop;
      if (!facts->notes) continue;
      if (const auto notes = selectNotes(*facts->notes, request_.filter); !notes.empty())
        mtime = std::max(mtime.value_or(notes.front().mtime), notes.front().mtime);
    }
    if (!mtime) return Next::kGoOn;
    if (awaits(frame.target)) return Next::kStop;
    const TrashAction action{
        .kind = TrashAction::kSetMtime, .inode = frame.target, .mtime = *mtime};
    const auto target = findInode(view_, frame.target);
    if (!target && !isProvisional(frame.target)) return Next::kGoOn;
    if (!target || target->stripes.empty()) {
      plan_.actions.push_back(action);
      return Next::kGoOn;
    }
    if (hasChanges()) return Next::kStop;
    plan_.joint = JointRestore{.action = action};
    return Next::kGoOn;
  }

  // At most one notice, since the page has space for no more.
  Next reportMissing(const Removed& directory, const RestoreSource& source) {
    const auto& attributes = source.record.attributes;
    const bool isClosed = !user_.controls(attributes) &&
                          !user_.may(attributes, accessAclIn(source.acls), kMayRead | kMayExecute);
    if (isClosed && hasChanges()) return Next::kStop;  // they may take its last names
    bool hasExpired = false, hasNames = false;
    uint64_t missed = 0;
    for (const uint16_t mdt : trashMdtsOf(source.record)) {
      const auto facts = factsOf(mdt, attributes.inode);
      if (!facts) return Next::kStop;
      hasExpired |= !facts->notes;
      hasNames |= facts->hasNames;
      if (facts->notes) missed += countMissedIn(*facts->notes, request_.filter);
    }
    if (hasExpired)
      notice(TrashNotice::kExpired, directory.path);
    else if ((attributes.flags & kBypassesTrash) != 0)
      notice(TrashNotice::kBypassed, directory.path);
    else if (isClosed && (hasNames || missed != 0))
      notice(TrashNotice::kRefused, directory.path, EACCES);
    else if (missed != 0 && request_.filter.removal == 0)  // otherwise endEntries() has reported it
      notice(TrashNotice::kIncomplete, directory.path, missed);
    return Next::kGoOn;
  }

  // The record stays where a repeated request has to find what this one has reported.
  Next leaveRemoved(const Removed& directory) override {
    const InodeId inode = directory.name.inode;
    const auto facts = factsOf(inode.birthMdt(), inode);
    if (!facts) return Next::kStop;
    const auto& source = facts->source;
    if (!source)
      notice(TrashNotice::kExpired, directory.path);
    else if (reportMissing(directory, *source) == Next::kStop)
      return Next::kStop;
    if (directory.name.kind != RemovedName::kName) return Next::kGoOn;
    const bool mayGo = inode.birthMdt() == mdt_ && source && source->record.stripes.empty() &&
                       (source->record.attributes.flags & kBypassesTrash) == 0 &&
                       directory.path != request_.path;
    plan_.actions.push_back(
        {.kind = mayGo ? TrashAction::kForgetRestored : TrashAction::kMarkRestored,
         .removed = directory.id});
    plan_.page.done += countsOf(directory.name);
    return Next::kGoOn;
  }

  Status makeTarget(Level& level) {
    auto& frame = level.frame;
    if (frame.target != kNoInode) return Done{};
    if (frame.targetError != 0) return Errno(frame.targetError);
    if (level.parent == nullptr) {
      plan_.needsTarget = true;
      return kWalkMustStop;
    }
    const RemovedName* name = level.removed != nullptr ? &level.removed->name : nullptr;
    if (name != nullptr && !user_.maySee(*name)) return Errno(EACCES);
    const auto place = findFreePlace(*level.parent, level.name);
    if (!place) return place.error();
    const auto facts = factsOf(frame.directory.birthMdt(), frame.directory);
    if (!facts) return kWalkMustStop;
    if (!facts->source || !facts->source->record.isDirectory()) return kSourceHasExpired;
    // It would stay empty, and count for its owner's quota.
    const auto& attributes = facts->source->record.attributes;
    if (!frame.isSelected && !user_.controls(attributes) &&
        !user_.may(attributes, accessAclIn(facts->source->acls), kMayWrite | kMayExecute))
      return Errno(EACCES);
    const auto made = add(TrashAction::kRestoreDirectory, level.removed, *place, *facts->source);
    if (!made) return made.error();
    if (plan_.joint) return kWalkMustStop;
    frame.target = *made;
    frame.isOwnTarget = true;
    return Done{};
  }

  // ---- files ----

  Next visitFile(Level& level, const Removed& file) override {
    const auto facts = factsOf(file.name.inode.birthMdt(), file.name.inode);
    if (!facts) return Next::kStop;
    if (!facts->source || facts->source->record.isDirectory())
      return report(kSourceHasExpired, file.path);
    const auto& source = *facts->source;
    if (!user_.mayTake(file.name, source)) return report(Errno(EPERM), file.path);
    if (source.isWritten || (facts->isLost && !source.isLinked)) {
      notice(source.isWritten ? TrashNotice::kBeingWritten : TrashNotice::kLost, file.path);
      return Next::kSkip;
    }
    // This can make directories, so it comes after the checks that need none.
    const auto place = findFreePlace(level, file.id.name);
    if (!place) return report(place.error(), file.path);
    if (source.isLinked)
      if (const auto good = checkLink(source, *place); !good) return report(good, file.path);
    const auto made = add(TrashAction::kRestore, &file, *place, source);
    if (!made) return report(made.error(), file.path);
    plan_.page.done += countsOf(file.name);
    return Next::kGoOn;
  }

  // ---- both ----

  struct FreePlace {
    PlaceId id;
    SeenName seen;
  };

  Status checkLink(const RestoreSource& source, const FreePlace& place) {
    if (auto allowed = mayLink(source.record); !allowed) return allowed;
    if (auto allowed = mayEnter(place.seen.directory.attributes, source.record.attributes);
        !allowed)
      return allowed;
    if (source.inode().birthMdt() != mdt_) return Done{};
    for (const InodeId directory : directoriesOf(view_, source.inode()))
      if (awaits(directory)) return kWalkMustStop;
    return Done{};
  }

  // Where the entry of that name in `level` belongs. No directory: that has no target yet.
  PlaceId placeOf(const Level& level, const std::string& name) const {
    if (request_.to.empty() || level.frame.depth >= names_.size())
      return {level.frame.target, name};
    if (level.frame.depth + 1U < names_.size()) return {kNoInode, name};
    return {part_.destination, request_.to.substr(request_.to.rfind('/') + 1)};
  }

  Result<SeenPlace> lookUp(const PlaceId& id) {
    auto place = findPlace(id);
    if (!place) return place;
    const auto& directory = place->name.directory.attributes;
    if (directory.links == 0) return Errno(ENOENT);
    if (!user_.may(directory, place->acl, kMayExecute) && !user_.controls(directory))
      return Errno(EACCES);
    if (const auto planned = plannedNames_.find(id); planned != plannedNames_.end())
      place->name.entry = planned->second;
    return place;
  }

  Result<SeenPlace> findPlace(const PlaceId& id) {
    const auto& [inode, name] = id;
    if (const auto planned = plannedDirectories_.find(inode); planned != plannedDirectories_.end())
      return planned->second;
    auto directory = loadDirectory(view_, inode, name);
    if (directory.errnoOrZero() == kNameIsElsewhere) {
      const auto known = surroundings_.places.find(id);
      if (known != surroundings_.places.end()) return known->second;
      plan_.wantedPlace = id;
      return kWalkMustStop;
    }
    if (!directory) return directory.error();
    SeenPlace place{.name = {.mdt = mdt_, .directory = *std::move(directory)}};
    place.acl = accessAclIn(aclsOf(view_, place.name.directory));
    if (const auto entry = findEntry(view_, place.name.directory, name)) {
      place.name.entry = entry->record;
    } else {
      const auto key = freeEntryKey(view_, place.name.directory, name);
      if (!key) return key.error();
      place.name.place = placeOfEntry(*key).place.cookie();
    }
    return place;
  }

  Result<FreePlace> findFreePlace(Level& level, const std::string& name) {
    if (placeOf(level, name).first == kNoInode)
      if (auto made = makeTarget(level); !made) return made.error();
    auto id = placeOf(level, name);
    if (awaits(id.first)) return kWalkMustStop;
    auto place = lookUp(id);
    if (!place) return place.error();
    if (place->name.entry) return Errno(EEXIST);
    const auto& directory = place->name.directory;
    const bool isOwn = level.frame.isOwnTarget && id.first == level.frame.target &&
                       user_.controls(directory.attributes);
    if (!isOwn && !user_.may(directory.attributes, place->acl, kMayWrite | kMayExecute))
      return Errno(EACCES);
    // Another user may have taken the name of a removed directory, to get at its entries.
    const uint32_t owner = directory.attributes.uid;
    if (!level.frame.isLive && !level.frame.isOwnTarget && id.first == level.frame.target &&
        owner != level.frame.owner && owner != part_.identity.uid && owner != 0)
      return Errno(EPERM);
    if (auto allowed = mayAddTo(directory); !allowed) return allowed.error();
    if (auto allowed = mayRenameEntry(directory, id.second); !allowed) return allowed.error();
    return FreePlace{std::move(id), std::move(place->name)};
  }

  // Returns the provisional number of the new inode.
  Result<InodeId> add(TrashAction::Kind kind, const Removed* removed, const FreePlace& place,
                      const RestoreSource& source) {
    const TrashAction action{
        .kind = kind,
        .removed = removed != nullptr ? removed->id : RemovedNameId{},
        .source = source.inode(),
        .inode = {kProvisionalInodes + plan_.actions.size()},
        .directory = place.id.first,
        .name = place.id.second,
        .project = projectOfRestored(source.record.attributes,
                                     removed != nullptr ? &removed->name : nullptr,
                                     place.seen.directory.attributes)};
    if (awaits(action.source)) return kWalkMustStop;
    if (place.seen.mdt != mdt_ || action.source.birthMdt() != mdt_ ||
        !source.record.stripes.empty()) {
      if (hasChanges()) return kWalkMustStop;
      plan_.joint = JointRestore{action, place.seen, source};
      return action.inode;
    }
    plan_.actions.push_back(action);
    plannedNames_[place.id] = {.inode = action.inode, .type = entryFor(source.record).type};
    if (source.record.isDirectory()) {
      auto record =
          revivedRecord(source.record, {.inode = action.inode, .project = action.project}, {});
      plannedDirectories_[action.inode] = {.name = {.mdt = mdt_, .directory = std::move(record)},
                                           .acl = std::string(accessAclIn(source.acls))};
    }
    return action.inode;
  }

  Next report(Status status, const std::string& path) {
    if (status) return Next::kGoOn;
    const Errno error = status.error();
    if (error == kWalkMustStop) return Next::kStop;
    if (error == kSourceHasExpired)
      notice(TrashNotice::kExpired, path);
    else if (error == Errno(EEXIST))
      notice(TrashNotice::kExists, path);
    else
      notice(TrashNotice::kRefused, path, error.code());
    return Next::kSkip;
  }

  std::map<InodeId, SeenPlace> plannedDirectories_;
  std::map<PlaceId, EntryRecord> plannedNames_;
};

}  // namespace

Result<TrashPlan> planTrashRestoring(const TrashWalk::Context& context) {
  const auto& request = context.part.request;
  if (!request.to.empty() && request.path.empty()) return Errno(EINVAL);
  return TrashRestoring(context).run();
}

}  // namespace trainfs::mds
