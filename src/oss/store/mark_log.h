// Makes new keys of the object index durable with one write of 4 KiB, where a commit of the index
// takes several pages and two flushes. The index takes the keys over with a later commit, and its
// readers find them here until then. Format: docs/formats/ost.md.
//
// Only the index's writer changes the log. Any thread may look keys up.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/base/descriptor.h"
#include "trainfs/base/mutex.h"

namespace trainfs::oss {

inline constexpr size_t kMarkRecordBytes = 4096, kMarkRecords = 256;

using LoggedValues = std::map<std::string, std::string>;  // by key

struct MarkRecord {
  uint64_t number = 0;
  std::vector<std::string> keys;  // without values
  LoggedValues values = {};       // none is empty; these need version 2
};
// Returns kMarkRecordBytes bytes, or nothing if the keys do not fit.
std::optional<std::string> encodeMarkRecord(const MarkRecord& record);
// Returns nothing for a slot that is unused, torn or of another version.
std::optional<MarkRecord> decodeMarkRecord(std::string_view bytes);

class MarkLog {
 public:
  // Reads the records after number `applied`, the last one that the index has taken over.
  MarkLog(std::string path, uint64_t applied);

  // Why some of those records may be missing. Empty if the file was intact.
  const std::string& damage() const { return damage_; }
  // The damage is more than a torn write explains, so acknowledged records are missing.
  bool hasLostRecords() const { return hasLostRecords_; }
  // Replaces the file by an empty one. The index must have taken over all records.
  bool reset();

  // False: the keys need a commit, because they do not fit, the log is full or it has failed.
  bool append(MarkRecord record);

  // It takes no record, and a failed write may have left one that pending() does not show.
  bool needsCommit() const { return failed_ || last_ - applied_ >= kMarkRecords; }

  // A commit that takes the keys over stores allPending() and this number. Nothing: there are none.
  std::optional<uint64_t> unapplied() const;
  // Call this when that commit is durable.
  void setApplied();

  // A key moves from here to the index, so readers must look here first.
  std::optional<std::string> find(const std::string& key) const;
  // Up to `most` keys that start with `prefix`, ascending from `from`.
  std::vector<std::string> pending(const std::string& prefix, const std::string& from,
                                   size_t most) const;
  LoggedValues allPending() const;

 private:
  std::string load();
  void add(MarkRecord record);

  const std::string path_;
  std::string damage_;
  Descriptor file_;
  bool failed_ = false, hasLostRecords_ = false;
  uint64_t applied_, last_;  // record numbers
  std::atomic<bool> anyPending_{false};
  mutable Mutex mutex_;
  LoggedValues pending_ GUARDED_BY(mutex_);  // of at most kMarkRecords records
};

}  // namespace trainfs::oss
