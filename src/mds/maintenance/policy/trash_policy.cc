#include "mds/maintenance/policy/trash_policy.h"

#include <algorithm>
#include <vector>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/placement/choices.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kBypassAskedAgainAfter = 1 * kj::SECONDS, kBypassValidFor = 2 * kj::SECONDS;
constexpr kj::Duration kBypassWaitMax = 1 * kj::SECONDS;
constexpr kj::Duration kRemovalPauseMax = 5 * kj::MINUTES;
constexpr size_t kTrashPolicyEntriesMax = 16'384;  // of each table; then it starts over
constexpr size_t kBypassDepthMax = 4096;

// The directory in which it removes or replaces a name, or none.
InodeId removesIn(const BatchedChange& change) {
  if (change.kind == BatchedChange::Kind::kRename)
    return change.replaced != kNoInode ? change.otherDirectory : kNoInode;
  return change.unlinksFile() || change.removesInode() ? change.directory : kNoInode;
}

InodeId removesIn(const Operation& op) {
  if (const auto* unlink = std::get_if<UnlinkOp>(&op)) return unlink->parent;
  if (const auto* rmdir = std::get_if<RmdirOp>(&op)) return rmdir->parent;
  if (const auto* rename = std::get_if<RenameOp>(&op))
    return rename->exchange || rename->noReplace ? kNoInode : rename->newParent;
  if (const auto* import = std::get_if<ImportOp>(&op)) return import->directory;
  if (const auto* remove = std::get_if<RemoveImportedOp>(&op)) return remove->unlink.parent;
  return kNoInode;
}

bool removesSnapshotsEntry(const View& view, const Operation& op) {
  const auto* rmdir = std::get_if<RmdirOp>(&op);
  if (rmdir == nullptr || rmdir->name != kSnapshotsName) return false;
  const auto parent = findIntactInode(view, rmdir->parent);
  return parent && isSnapshotsEntry(*parent, rmdir->name);
}

}  // namespace

TrashPolicy::TrashPolicy(const PolicyParts& parts, TrashPeers peers)
    : parts_(parts), peers_(std::move(peers)), mdt_(mdtIndex(*parts.store.snapshot())) {}

uint64_t TrashPolicy::keepSeconds() const {
  return parts_.osts.config().valueOf(kTrash, 0);
}

void TrashPolicy::setStoreShort(bool isShort) {
  if (std::exchange(isStoreShort_, isShort) == isShort || keepSeconds() == 0) return;
  if (isShort)
    spdlog::warn("removals bypass the trash, because this MDT is short of space; enlarge its disk");
  else
    spdlog::info("the trash keeps removals again");
}

// ---- the directories above ----

TrashPolicy::Climb TrashPolicy::climb(Entry entry) const {
  const auto view = parts_.store.snapshot();
  for (size_t depth = 0; depth < kBypassDepthMax; ++depth) {
    const auto [inode, hash] = entry;
    const auto directory = findIntactInode(*view, inode);
    if (directory && ((directory->attributes.flags & kBypassesTrash) != 0 ||
                      (isSnapshotsEntry(*directory, kSnapshotsName) &&
                       hash == nameHash(directory->hashSeed, kSnapshotsName))))
      return {.bypasses = true};
    if (inode.birthMdt() != mdt_) return {.above = entry};
    if (!directory || inode == kRootInode || directory->parent == kNoInode) break;
    entry = {directory->parent, striping::hashOfCookie(directory->place)};
  }
  return {};
}

bool TrashPolicy::keepsBelow(InodeId directory) {
  const Climb found = climb({directory, 0});
  if (!found.above) return !found.bypasses;
  (void)refresh(*found.above);
  const auto answer = answers_.find(*found.above);
  return answer == answers_.end() || !answer->second.bypasses.value_or(false) ||
         parts_.timer.now() - answer->second.askedAt > kBypassValidFor;
}

// An MDT that has not answered counts as one that has said "keep", so nothing waits for it again.
bool TrashPolicy::refresh(const Entry& entry) {
  if (answers_.size() >= kTrashPolicyEntriesMax)
    std::erase_if(answers_, [](const auto& each) { return !each.second.askingSince; });
  if (answers_.size() >= kTrashPolicyEntriesMax) return false;
  const auto now = parts_.timer.now();
  Answer& answer = answers_[entry];
  const bool isUnknown =
      !answer.bypasses || (!answer.hasFailed && now - answer.askedAt > kBypassValidFor);
  if (!answer.askingSince && (!answer.bypasses || now - answer.askedAt > kBypassAskedAgainAfter)) {
    answer.askingSince = now;
    parts_.tasks.add(ask(entry));
  }
  return isUnknown && answer.askingSince && now - *answer.askingSince < kBypassWaitMax;
}

kj::Promise<void> TrashPolicy::ask(Entry entry) {
  const auto askedAt = parts_.timer.now();
  bool bypasses = false, hasFailed = false;
  try {
    bypasses = co_await peers_(entry.first.birthMdt()).bypassesTrash(entry.first, entry.second);
  } catch (const kj::Exception& exception) {
    spdlog::debug("cannot ask whether directory {:#x} bypasses the trash: {}", entry.first.value,
                  words(exception));
    hasFailed = true;
  }
  answers_[entry] = {.bypasses = bypasses, .hasFailed = hasFailed, .askedAt = askedAt};
  answered_.notify();
}

kj::Promise<void> TrashPolicy::awaitAnswers(std::vector<Entry> entries) {
  for (const auto& entry : entries)
    while (answers_.contains(entry) && answers_[entry].askingSince) co_await answered_.wait();
}

// No cache is used, so that the age of an answer does not add up over several MDTs.
kj::Promise<bool> TrashPolicy::bypasses(InodeId directory, uint64_t hash) {
  if (directory.birthMdt() != mdt_) return false;
  const Climb found = climb({directory, hash});
  if (!found.above) return found.bypasses;
  return peers_(found.above->first.birthMdt())
      .bypassesTrash(found.above->first, found.above->second);
}

// The wait counts from the request to the other MDT. So a batch that its client sends again does
// not overtake its first copy, which would then have an old sequence number.
std::optional<kj::Promise<void>> TrashPolicy::prepareAll(std::span<const InodeId> directories) {
  std::vector<Entry> awaited;
  auto deadline = parts_.timer.now();
  for (const InodeId directory : directories) {
    if (directory == kNoInode) continue;
    const auto above = climb({directory, 0}).above;
    if (!above || !refresh(*above)) continue;
    awaited.push_back(*above);
    deadline = std::max(deadline, *answers_[*above].askingSince + kBypassWaitMax);
  }
  if (awaited.empty()) return std::nullopt;
  return awaitAnswers(std::move(awaited)).exclusiveJoin(parts_.timer.atTime(deadline));
}

std::optional<kj::Promise<void>> TrashPolicy::prepare(InodeId directory) {
  if (directory == kNoInode || !parts_.mdts.several() || keepSeconds() == 0) return std::nullopt;
  return prepareAll({&directory, 1});
}

std::optional<kj::Promise<void>> TrashPolicy::prepare(const Operation& op) {
  return prepare(removesIn(op));
}

std::optional<kj::Promise<void>> TrashPolicy::prepare(std::span<const BatchedChange> changes) {
  if (!parts_.mdts.several() || keepSeconds() == 0) return std::nullopt;
  std::vector<InodeId> directories;
  for (const auto& change : changes)
    if (const InodeId in = removesIn(change); std::ranges::count(directories, in) == 0)
      directories.push_back(in);
  return prepareAll(directories);
}

// ---- commands ----

uint64_t TrashPolicy::numberFor(SessionId session) {
  if (unnumbered_.size() >= kTrashPolicyEntriesMax) unnumbered_.clear();
  auto& known = unnumbered_[session];
  if (known.removal == 0 || parts_.timer.now() - known.last > kRemovalPauseMax)
    known.removal = parts_.options.random() | 1;
  known.last = parts_.timer.now();
  return known.removal;
}

Trashing TrashPolicy::decide(const Operation& op, SessionId session, uint64_t removal) {
  if ((!isOneOf<BatchOp, TreeOp>(op) && removesIn(op) == kNoInode) || keepSeconds() == 0) return {};
  if (isStoreShort_) return {};
  Trashing trashing;
  std::map<InodeId, bool> keeps{{kNoInode, false}};
  const auto add = [&](InodeId directory, uint64_t given) {
    const auto [known, isNew] = keeps.try_emplace(directory);
    if (isNew) known->second = keepsBelow(directory);
    if (!known->second)
      trashing.removals.push_back(0);
    else
      trashing.removals.push_back(given != 0 ? given : numberFor(session));
  };
  if (const auto* batch = std::get_if<BatchOp>(&op)) {
    for (const auto& change : batch->changes) add(removesIn(change), change.removal);
  } else if (const auto* tree = std::get_if<TreeOp>(&op)) {
    for (const auto& action : tree->actions)
      add(action.kind == TreeAction::kRemove ? action.directory : kNoInode, removal);
  } else {
    add(removesIn(op), removal);
  }
  if (std::ranges::count(trashing.removals, 0U) == std::ssize(trashing.removals)) return {};
  const auto view = parts_.store.snapshot();
  if (featureLevels(*view).level < kLevelTrash || removesSnapshotsEntry(*view, op)) return {};
  trashing.time = parts_.choices.now();
  trashing.minAgeSeconds = parts_.osts.config().valueOf(kTrashMinAge, kTrashMinAgeDefault);
  if (const auto client = parts_.sessions.find(session)) {
    const auto& name = client->clientName;
    trashing.keyId = client->keyId;
    trashing.node = client->node.empty() ? name.substr(0, name.find(':')) : client->node;
    trashing.node.resize(std::min(trashing.node.size(), kTrashNodeBytesMax));
  }
  return trashing;
}

}  // namespace trainfs::mds
