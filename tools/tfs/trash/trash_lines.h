// What `tfs trash` makes of the pages of the MDS: IDs, removals and notices. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <unordered_map>
#include <vector>

#include "trainfs/protocol/trash.h"

namespace trainfs::tfs {

// How many removals, entries or notices a command holds in memory.
inline constexpr size_t kTrashRowsMax = 50'000;
inline constexpr uint64_t kTrashSecondNs = 1'000'000'000;

// REMOVAL or REMOVAL.TIMENS. The removal has 16 hexadecimal digits, of which a user may give only
// the first.
struct TrashId {
  std::string digits;
  std::optional<uint64_t> timeNs;

  bool matches(uint64_t removal) const;
  std::optional<uint64_t> wholeRemoval() const;  // nothing: digits are missing
};
// Nothing: it is malformed, or is the removal 0, which a filter would take for any.
std::optional<TrashId> parseTrashId(const std::string& text);
std::string formatRemovalId(uint64_t removal);
std::string formatEntryId(const TrashLine& entry);

// The time that many seconds before `nowNs`, or 0.
uint64_t nanosecondsBefore(uint64_t nowNs, uint64_t seconds);
// A moment as for `tfs find -newermt`, or a duration before `nowNs`.
std::optional<uint64_t> parseTrashTime(const std::string& text, uint64_t nowNs);

inline uint64_t entriesIn(const TrashCounts& counts) {
  return counts.files + counts.directories;
}
// "2 files and 1 directory (4.0 KiB)"
std::string describeTrashCounts(const TrashCounts& counts);

// Adds the line to `sum`, whatever its removal.
void addTrashLine(std::optional<TrashLine>& sum, const TrashLine& line);
void sortNewestLast(std::vector<TrashLine>& lines);

// Merges lines by their removal. When it is full, it drops the older half.
class RemovalTable {
 public:
  explicit RemovalTable(size_t limit = kTrashRowsMax) : limit_(limit) {}

  void add(const TrashLine& line);
  std::vector<TrashLine> newestLast() const;
  // False: removals are missing, and the others may lack entries. The latest one is still known.
  bool isComplete() const { return isComplete_; }

 private:
  const size_t limit_;
  std::unordered_map<uint64_t, TrashLine> removals_;
  bool isComplete_ = true;
};

// The notices of a walk, each once: a step that is repeated can repeat them. Beyond the limit it
// only counts them.
class TrashNotices {
 public:
  explicit TrashNotices(size_t limit = kTrashRowsMax) : limit_(limit) {}

  void add(const TrashNotice& notice);
  const std::vector<TrashNotice>& first() const { return first_; }
  uint64_t count() const { return count_; }
  // True unless all only say that emptied data remains.
  bool hasFailure() const { return hasFailure_; }

 private:
  const size_t limit_;
  std::vector<TrashNotice> first_;
  std::set<std::tuple<TrashNotice::Kind, std::string, uint64_t>> seen_;
  uint64_t count_ = 0;
  bool hasFailure_ = false;
};

const char* trashNoticeName(TrashNotice::Kind kind);  // for JSON
// The text that follows the path.
std::string describeTrashNotice(const TrashNotice& notice);

}  // namespace trainfs::tfs
