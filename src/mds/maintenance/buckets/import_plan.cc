#include "mds/maintenance/buckets/import_plan.h"

#include <optional>
#include <set>
#include <utility>

#include "mds/maintenance/buckets/bucket_wire.h"
#include "mds/replica/net/wire.h"
#include "mds/state/model/protection.h"
#include "mds/state/model/seals.h"
#include "mds/state/namespace/buckets/imports.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/names.h"

namespace trainfs::mds {
namespace {

using ImportKind = rpc::bucket::ImportOutcome::Kind;

Status checkImport(const ImportedFile& file) {
  if (auto good = checkName(file.name); !good) return good;
  if (file.name == kSnapshotsName || !isValid(file.origin) || file.origin.etag.empty())
    return Errno(EINVAL);
  return Done{};
}

// An export can have given the file a newer version than the one that the agent has just seen.
std::optional<ImportPlan::Outcome> askAgentAgain(const ImportEntry& entry, const Origin& origin) {
  auto present = origin.etag + ' ' + origin.version;
  if (entry.mayReplace && (entry.replaces.empty() || entry.replaces == present))
    return std::nullopt;
  return ImportPlan::Outcome{.kind = ImportKind::DIFFERS, .present = std::move(present)};
}

// For an object that has the bytes of the file's origin under another version ID. Nothing: the
// feature level is too low, and only a replacement lets the file follow it.
std::optional<ImportPlan::Outcome> planVersion(const View& view, const ImportEntry& entry,
                                               InodeId inode, const OriginRecord& record,
                                               UpdateVersionsOp& updates) {
  ImportPlan::Outcome unchanged{.kind = ImportKind::UNCHANGED};
  const auto& version = entry.file.origin.version;
  const bool hadVersion = !record.origin.version.empty();
  if (version.empty() && record.isKept()) return unchanged;
  if (!hasSafeBuckets(view))
    return record.isKept() || !hadVersion ? std::optional(unchanged) : std::nullopt;
  if (auto again = askAgentAgain(entry, record.origin); again && hadVersion) return again;
  updates.files.push_back({inode, record.origin, version});
  return unchanged;
}

ImportPlan::Outcome planEntry(const View& view, const InodeRecord& directory,
                              const ImportEntry& entry, InodeId& replaced,
                              UpdateVersionsOp& updates) {
  const auto& file = entry.file;
  if (auto good = checkImport(file); !good) return {.error = good.error().code()};
  const uint64_t hash = nameHash(directory.hashSeed, file.name);
  if (!hasNames(view, directory, hash))
    return {.kind = ImportKind::ELSEWHERE,
            .mdt = striping::mdtOf(directory.stripes, directory.attributes.inode, hash)};
  const auto target = importTarget(view, directory, file.name, file.origin);
  if (target.state == ImportTarget::kCurrent) return {.kind = ImportKind::UNCHANGED};
  const auto record = target.inode == kNoInode ? std::nullopt : findOrigin(view, target.inode);
  if (record && haveSameBytes(record->origin, file.origin))
    if (auto outcome = planVersion(view, entry, target.inode, *record, updates)) return *outcome;
  if (target.state == ImportTarget::kTaken || (record && record->isKept()))
    return {.kind = ImportKind::CONFLICT};
  if (auto allowed = mayAddTo(directory); !allowed) return {.error = allowed.error().code()};
  if (target.state == ImportTarget::kFree) return {.kind = ImportKind::CREATED};
  const auto old = findInode(view, target.inode);
  if (!old || isSealed(old->attributes) || !mayUnlink(*old, directory, false))
    return {.kind = ImportKind::CONFLICT};
  if (auto again = askAgentAgain(entry, record->origin)) return *again;
  replaced = target.inode;
  return {.kind = ImportKind::REPLACED};
}

}  // namespace

Result<std::vector<ImportEntry>> decodeImports(capnp::List<rpc::bucket::Import>::Reader in) {
  if (in.size() > rpc::bucket::IMPORTS_MAX) return Errno(EINVAL);
  std::vector<ImportEntry> entries;
  std::set<std::string_view> names;
  for (const auto entry : in) {
    if (!names.insert(text(entry.getName())).second) return Errno(EINVAL);
    entries.push_back({.file = {.name = std::string(text(entry.getName())),
                                .origin = decodeBucketOrigin(entry.getOrigin()),
                                .mtimeSeconds = entry.getMtimeSeconds(),
                                .exported = entry.getExported()},
                       .mayReplace = entry.getMayReplace(),
                       .replaces = std::string(text(entry.getReplaces()))});
  }
  return entries;
}

Result<ImportPlan> planImport(const View& view, InodeId directory,
                              const std::vector<ImportEntry>& entries) {
  const auto record = loadLinkedDirectory(view, directory);
  if (!record) return record.error();
  ImportPlan plan;
  for (const auto& entry : entries) {
    InodeId replaced;
    const auto kind =
        plan.outcomes.emplace_back(planEntry(view, *record, entry, replaced, plan.updates)).kind;
    if (kind != ImportKind::CREATED && kind != ImportKind::REPLACED) continue;
    plan.entries.push_back(plan.outcomes.size() - 1);
    plan.files.emplace_back(entry.file).replaced = replaced;
    if (replaced != kNoInode)
      plan.outdated.inodes.push_back({replaced, directoriesOf(view, replaced), true, true});
  }
  plan.outdated.names.push_back({directory});
  plan.outdated.inodes.push_back({directory, directoriesOf(view, directory)});
  return plan;
}

}  // namespace trainfs::mds
