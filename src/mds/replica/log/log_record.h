// Records of the log and the heads of its segments, as bytes. Little-endian; docs/formats/mdt.md.
// Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "mds/state/model/log_entry.h"
#include "trainfs/types.h"

namespace trainfs::mds {

inline constexpr uint32_t kLogVersion = 2;
inline constexpr size_t kLogAlignment = 8;  // of records

// In the first sector of a segment; the rest of its first 4 KiB is empty.
inline constexpr size_t kSegmentHeadBytes = 4096;
struct SegmentHead {
  uint32_t version = kLogVersion;
  uint64_t sequence = 0;  // grows with every use of any segment
  uint64_t seed = 0;      // of the sums in it: what an earlier use left is no record
};
std::string encodeSegmentHead(const SegmentHead& head);
// Nothing: never used. Throws kj::Exception when damaged, or of a newer version.
std::optional<SegmentHead> decodeSegmentHead(std::string_view bytes, std::string_view path);

// What was written at once and is durable as a whole or not at all: entries that follow each other.
// What the log had from firstIndex on is void.
struct LogRecord {
  struct Entry {
    uint64_t term = 0;
    LogEntry::Kind kind = LogEntry::Kind::kCommands;
    std::string_view bytes;  // a view of what was decoded
  };
  uint64_t firstIndex = 0;
  std::vector<Entry> entries;
};
inline constexpr size_t kLogRecordHeadBytes = 32, kLogEntryHeadBytes = 16;
// `entryBytes`: of all of them.
size_t logRecordBytes(size_t entries, size_t entryBytes);
std::string encodeLogRecord(const LogRecord& record, uint64_t seed);

// The first entry of a segment, from its first kSegmentPeekBytes. No checksum covers the term.
inline constexpr size_t kSegmentPeekBytes =
    kSegmentHeadBytes + kLogRecordHeadBytes + kLogEntryHeadBytes;
std::optional<LogPosition> peekFirstEntry(std::string_view segment, uint64_t seed);

// Of this use of the segment, even if one field or the rest of the record is damaged.
bool startsWithRecordHead(std::string_view bytes, uint64_t seed, uint64_t nextIndex);

// Reads the records of a segment one after the other.
class LogRecordReader {
 public:
  // `segment` is all of it, and must stay.
  LogRecordReader(std::string_view segment, uint64_t seed)
      : segment_(segment), seed_(seed), at_(kSegmentHeadBytes) {}

  // The next sound record, also behind damaged ones.
  std::optional<LogRecord> next();
  // Where the first bytes were skipped to get to the last record; nothing: it followed its
  // predecessor.
  std::optional<size_t> skippedAt() const { return skippedAt_; }
  size_t offset() const { return at_; }  // the end of the record that next() has just returned

 private:
  std::optional<LogRecord> recordAt(size_t offset, size_t& bytes) const;

  std::string_view segment_;
  uint64_t seed_;
  size_t at_;
  std::optional<size_t> skippedAt_;
};

}  // namespace trainfs::mds
