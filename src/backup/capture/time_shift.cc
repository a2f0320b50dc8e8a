#include "backup/capture/time_shift.h"

#include <fcntl.h>
#include <xxhash.h>

#include <array>
#include <fstream>
#include <unordered_map>

#include "snapshot/mds_walk.h"
#include "trainfs/base/codec.h"

namespace trainfs::tfs {
namespace {

using backup::ManifestEntry;
using StampLookup = std::function<std::optional<uint64_t>(uint64_t key)>;

uint64_t hashOfFields(Writer& fields) {
  const auto bytes = fields.take();
  return XXH3_64bits(bytes.data(), bytes.size());
}

std::vector<ManifestEntry> findDisguised(const BackupImage& image, const StampLookup& before) {
  std::vector<ManifestEntry> disguised;
  image.readManifest([&](ManifestEntry entry) {
    if (!entry.hasData()) return;
    const auto [key, value] = changeStampOf(entry);
    if (before(key).value_or(value) != value) disguised.push_back(std::move(entry));
  });
  return disguised;
}

// For a backup that has left no index here. Nothing: its manifest is unreadable.
std::optional<std::vector<ManifestEntry>> findDisguisedSince(const ParentSearch& search,
                                                             const StoredBackup& parent) {
  std::unordered_map<uint64_t, uint64_t> stamps;
  try {
    const LocalScratch scratch;
    const auto file = joinPath(scratch.path(), kBackupManifest);
    search.repository.fetch(parent, kBackupManifest, file);
    std::ifstream in(file, std::ios::binary);
    backup::readManifest(in, [&](const ManifestEntry& entry) {
      const auto [key, value] = changeStampOf(entry);
      if (entry.hasData()) stamps[key] = value;
    });
  } catch (const std::runtime_error& error) {
    search.context.warn(std::string(error.what()) + "; reading all files again");
    return std::nullopt;
  }
  return findDisguised(search.image, [&](uint64_t key) {
    const auto found = stamps.find(key);
    return found == stamps.end() ? std::nullopt : std::optional(found->second);
  });
}

void shiftTimes(const BackupImage& image, const std::vector<ManifestEntry>& files,
                int64_t seconds) {
  const Folder data(image.pathOf(kBackupData));
  for (const auto& file : files) {
    const std::array times = {timespec{0, UTIME_OMIT},
                              timespec{file.mtime.seconds - seconds, file.mtime.nanoseconds}};
    const auto entry = findBelow(data, file.path);
    if (!entry || utimensat(entry->directory.fd(), entry->name.c_str(), times.data(),
                            AT_SYMLINK_NOFOLLOW) != 0)
      failAt("set the time of", data.pathOf(file.path));
  }
}

std::string storeShiftedStep(const ParentSearch& search, const std::string& parent,
                             const std::vector<ManifestEntry>& disguised) {
  if (disguised.empty()) return parent;
  std::string step;
  try {
    shiftTimes(search.image, disguised, 1);
    step = search.repository
               .store(search.image.pathOf(""), {kBackupData},
                      {.seconds = search.seconds, .parent = parent})
               .backup.id;
  } catch (const Failure&) {
    shiftTimes(search.image, disguised, 0);
    throw;
  }
  shiftTimes(search.image, disguised, 0);
  return step;
}

}  // namespace

backup::SortedIndex::Pair changeStampOf(const ManifestEntry& file) {
  Writer compared, hidden;
  compared.putString(file.path).put(file.sizeBytes);
  compared.put(file.mtime.seconds).put(file.mtime.nanoseconds);
  hidden.put(file.inode).put(file.ctime.seconds).put(file.ctime.nanoseconds);
  return {hashOfFields(compared), hashOfFields(hidden)};
}

std::string prepareParent(const ParentSearch& search) {
  const auto& [context, states, last, repository, image, seconds] = search;
  if (auto stamps = states.openIndex(last.baseRun, StateStore::Index::kStamps);
      stamps && repository.withId(last.baseId) != nullptr)
    return storeShiftedStep(search, last.baseId,
                            findDisguised(image, [&](uint64_t key) { return stamps->find(key); }));
  const auto newest = repository.last(context.of.name);
  const auto chain = newest ? repository.chainOf(*newest) : std::vector<StoredBackup>();
  if (chain.empty() || repository.destination().isArchived()) return "";
  const auto disguised = findDisguisedSince(search, chain.front());
  return disguised ? storeShiftedStep(search, chain.front().id, *disguised) : "";
}

}  // namespace trainfs::tfs
