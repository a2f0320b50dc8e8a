// The file `data.sums`: a checksum for each page of the store. LMDB never overwrites a page of the
// last checkpoint, so the checksums of those pages survive a crash as the pages do. Any thread;
// one at a time for the header. docs/formats/mdt.md.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "trainfs/base/descriptor.h"

namespace trainfs::mds {

// Identifies one committed state of the store.
struct CommitId {
  uint64_t transaction = 0, metaHash = 0;
  friend bool operator==(const CommitId&, const CommitId&) = default;
};

// The checksums are valid for these two states, between which the checkpoint may be moving.
struct PageSumsHeader {
  CommitId checkpoint, next;
};
std::string encodePageSumsHeader(const PageSumsHeader& header);
// Nothing: it is corrupt, or of another version.
std::optional<PageSumsHeader> decodePageSumsHeader(std::string_view bytes);

class PageSums {
 public:
  enum class Verdict : uint8_t { kIntact, kWrong, kUnknown };

  // Until then every page is unknown. Starts an empty file unless it describes `opened`, because a
  // program without checksums may have changed the store. Throws Corruption if `opened` is from a
  // checkpoint that a later one has replaced.
  void open(const std::string& directory, CommitId opened, bool isFromCheckpoint);

  // Without `mayWait` it throws NotInMemory instead of reading the disk.
  Verdict check(uint64_t page, std::string_view content, bool mayWait) const;
  // `content`: consecutive pages.
  void record(uint64_t firstPage, std::string_view content, size_t pageBytes);
  // The writer's. Allocates disk space, if there is any.
  void reserve(uint64_t pages);

  // Before a checkpoint names that state. The checksums are durable when it returns.
  void prepareCheckpoint(CommitId next);
  void finishCheckpoint();

 private:
  void changeOrGiveUp(const auto& change);

  std::string path_;
  Descriptor file_;
  std::atomic<bool> isInUse_ = false;
  PageSumsHeader header_;
  uint64_t reservedBytes_ = 0;
};

}  // namespace trainfs::mds
