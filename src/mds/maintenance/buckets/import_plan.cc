#include "mds/maintenance/buckets/import_plan.h"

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

ImportPlan::Outcome planEntry(const View& view, const InodeRecord& directory,
                              const ImportEntry& entry, InodeId& replaced) {
  const auto& file = entry.file;
  if (auto good = checkImport(file); !good) return {.error = good.error().code()};
  const uint64_t hash = nameHash(directory.hashSeed, file.name);
  if (!hasNames(view, directory, hash))
    return {.kind = ImportKind::ELSEWHERE,
            .mdt = striping::mdtOf(directory.stripes, directory.attributes.inode, hash)};
  const auto target = importTarget(view, directory, file.name, file.origin);
  if (target.state == ImportTarget::kCurrent) return {.kind = ImportKind::UNCHANGED};
  if (target.state == ImportTarget::kTaken) return {.kind = ImportKind::CONFLICT};
  if (auto allowed = mayAddTo(directory); !allowed) return {.error = allowed.error().code()};
  if (target.state == ImportTarget::kFree) return {.kind = ImportKind::CREATED};
  const auto old = findInode(view, target.inode);
  if (!old || isSealed(old->attributes) || !mayUnlink(*old, directory, false))
    return {.kind = ImportKind::CONFLICT};
  // An export can have given the file a newer version than the one that the agent has just seen.
  const auto origin = findOrigin(view, target.inode)->origin;
  auto present = origin.etag + ' ' + origin.version;
  if (!entry.mayReplace || (!entry.replaces.empty() && entry.replaces != present))
    return {.kind = ImportKind::DIFFERS, .present = std::move(present)};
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
    const auto kind = plan.outcomes.emplace_back(planEntry(view, *record, entry, replaced)).kind;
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
