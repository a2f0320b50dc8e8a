#include "oss/store/index/index_rebuild.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include "base/small_file.h"
#include "oss/store/index/index_changes.h"
#include "oss/store/index/index_file.h"
#include "oss/store/index/index_keys.h"
#include "oss/store/index/start_file.h"
#include "oss/store/object_list.h"
#include "trainfs/base/logging.h"

namespace trainfs::oss {
namespace {

using KeyRange = LmdbTree::KeyRange;

constexpr const char* kRebuildingDirectory = "/rebuilding";
constexpr const char* kRebuiltDirectory = "/rebuilt";
constexpr size_t kRebuiltRecordsPerCommit = 8192;  // of at most a page each

void requireFileStep(bool succeeded, const std::string& path) {
  if (!succeeded) throw std::system_error(errno, std::generic_category(), path);
}

// A missing chunk would stand for zeros, so an object keeps all its keys or none.
KeyRange withWholeObjects(KeyRange keys) {
  if (isKeyOfObject(keys.first)) keys.first.resize(kObjectIdBytes);
  if (keys.end && isKeyOfObject(*keys.end) && keys.end->size() > kObjectIdBytes)
    keys.end = indexKey(objectOfIndexKey(*keys.end), UINT64_MAX);
  return keys;
}

class RebuiltIndex {
 public:
  RebuiltIndex(const std::string& directory, uint64_t mapBytes)
      : database_(directory, mapBytes, false) {}

  void copy(IndexFile& old) {
    const auto lose = [&](KeyRange keys) {
      old.requireReadableDisk();
      lost_.push_back(withWholeObjects(std::move(keys)));
    };
    old.salvage({.intact = [&](auto key, auto value) { next().put(key, value); }, .lost = lose});
    for (const KeyRange& keys : lost_) next().erase(keys);
  }

  // Without a record, the store would take whatever the file holds for right. Returns their number.
  uint64_t addUnverifiedObjects(const std::string& target) {
    if (lost_.empty()) return 0;
    const std::string record = encodeRecord({.record = {.version = 1, .unverified = true}});
    uint64_t count = 0;
    uint32_t place = 0;
    do {
      const auto list = listObjects(target, place);
      if (!list) throw std::system_error(list.errnoOrZero(), std::generic_category(), target);
      for (const ObjectId& object : list->objects) {
        if (!isLost(indexKey(object))) continue;
        next().put(indexKey(object), record);
        ++count;
      }
      place = list->next;
    } while (place != 0);
    return count;
  }

  // `mayBeStale`: the last commit may be lost.
  void addOwnRecords(const KnownStarts& starts, bool mayBeStale) {
    if (mayBeStale || !lost_.empty()) next().put(kLostRecordsKey, "");
    if (mayBeStale || isLost(kRunKey)) next().put(kRunKey, encodeRun({.serving = true}));
    for (const auto& [mdt, start] : starts)
      if (mayBeStale || isLost(startKey(mdt))) next().put(startKey(mdt), encodeStart(start.stored));
  }

  KnownStarts starts(const KnownStarts& saved, uint64_t lastTransaction) {
    return loadStarts(next(), saved, lastTransaction);
  }

  void commit() {
    if (transaction_) transaction_->commit();
    transaction_.reset();
    database_.checkpoint();
  }

  bool isLost(std::string_view key) const {
    const auto after = std::ranges::partition_point(
        lost_, [&](const KeyRange& keys) { return keys.first <= key; });
    return after != lost_.begin() && std::prev(after)->contains(key);
  }

 private:
  IndexTransaction& next() {
    if (++changes_ % kRebuiltRecordsPerCommit == 0) commit();
    return transaction_ ? *transaction_ : transaction_.emplace(database_);
  }

  IndexDatabase database_;
  std::optional<IndexTransaction> transaction_;
  uint64_t changes_ = 0;
  std::vector<KeyRange> lost_;  // ascending; one for each damaged page
};

// Returns the number of objects that have lost their records.
uint64_t writeRebuiltIndex(const std::string& directory, uint64_t mapBytes) {
  const std::string draft = directory + kRebuildingDirectory;
  std::filesystem::remove_all(draft);
  std::filesystem::remove(directory + "/data.damaged");  // for its space
  std::filesystem::create_directory(draft);
  IndexFile old(directory);
  RebuiltIndex rebuilt(draft, mapBytes);
  rebuilt.copy(old);
  const auto saved = readStartFile(directory);
  // Then nothing shows that this is the newest copy of the target.
  if (!saved && (!old.damage().empty() || rebuilt.isLost(startKey(0))))
    throw std::runtime_error(
        "its file `starts` is missing or corrupt too; restore the target, or replace it");
  KnownStarts starts = saved.value_or(KnownStarts());
  const uint64_t unverified =
      rebuilt.addUnverifiedObjects(std::filesystem::path(directory).parent_path());
  rebuilt.addOwnRecords(starts, !old.damage().empty());
  // The new index counts its transactions from 1.
  starts = rebuilt.starts(starts, old.lastTransaction());
  rebuilt.commit();
  // This also makes the names of the other files durable.
  requireFileStep(writeStartFile(draft, starts), draft);
  return unverified;
}

}  // namespace

void rebuildIndex(const std::string& directory, const std::string& reason, uint64_t mapBytes) {
  const std::string damage = directory + "/data.mdb is corrupt: " + reason;
  spdlog::error("{}; rebuilding the index", damage);
  uint64_t unverified = 0;
  try {
    unverified = writeRebuiltIndex(directory, mapBytes);
  } catch (const std::runtime_error& error) {
    std::error_code ignored;
    std::filesystem::remove_all(directory + kRebuildingDirectory, ignored);
    throw std::runtime_error(damage + "; cannot rebuild the index: " + error.what());
  }
  requireFileStep(renameDurably(directory + kRebuildingDirectory, directory + kRebuiltDirectory),
                  directory + kRebuiltDirectory);
  finishIndexRebuild(directory);
  spdlog::warn("rebuilt the damaged index {}; {} objects have lost their checksums{}", directory,
               unverified,
               unverified == 0 ? ""
                               : ". Replicas will be compared with their other copies; for single "
                                 "copies, see --recompute-checksums in trainfs-oss(8)");
}

void finishIndexRebuild(const std::string& directory) {
  namespace fs = std::filesystem;
  const std::string rebuilt = directory + kRebuiltDirectory;
  if (!fs::exists(rebuilt)) return;
  const auto move = [](const std::string& from, const std::string& to) {
    if (fs::exists(from)) requireFileStep(renameDurably(from, to), to);
  };
  move(rebuilt + "/starts", directory + "/starts");
  if (fs::exists(rebuilt + "/data.mdb")) move(directory + "/data.mdb", directory + "/data.damaged");
  for (const char* name : {"/data.sums", "/data.mdb"}) move(rebuilt + name, directory + name);
  fs::remove_all(rebuilt);
}

}  // namespace trainfs::oss
