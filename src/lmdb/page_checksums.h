// The file `data.sums`: a checksum for each page of an LMDB file. Its owner keeps LMDB from
// overwriting a page of the last checkpoint, so the checksums of those pages survive a crash as the
// pages do. Any thread; one at a time for the header. docs/formats/mdt.md.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/base/descriptor.h"

namespace trainfs {

// Identifies one committed state of the store.
struct CommitId {
  uint64_t transaction = 0, hash = 0;
  friend bool operator==(const CommitId&, const CommitId&) = default;
};

// The states for which the checksums are valid. The MDT and the OST each define them.
struct PageChecksumsHeader {
  CommitId checkpoint, next;
};
std::string encodePageChecksumsHeader(const PageChecksumsHeader& header);
// Nothing: it is corrupt, or of another version.
std::optional<PageChecksumsHeader> decodePageChecksumsHeader(std::string_view bytes);

void forEachRunOfPages(std::vector<uint64_t> pages,
                       const std::function<void(uint64_t first, uint64_t count)>& visit);

class PageChecksums {
 public:
  enum class Verdict : uint8_t { kIntact, kWrong, kUnknown };

  static constexpr const char* kFileName = "data.sums";

  // Nothing: the file is missing or unreadable, or its header is not valid.
  static std::optional<PageChecksumsHeader> readHeader(const std::string& directory);
  // Until then every page is unknown. Starts an empty file unless it `isCurrent`: a program without
  // checksums may have changed the store.
  void open(const std::string& directory, bool isCurrent);

  // Without `mayWait` it throws NotInMemory instead of reading the disk.
  Verdict check(uint64_t page, std::string_view content, bool mayWait) const;
  // `content`: consecutive pages.
  void record(uint64_t firstPage, std::string_view content, size_t pageBytes);
  // The writer's. Allocates disk space, if there is any.
  void reserve(uint64_t pages);

  // Makes them unknown.
  void erase(std::vector<uint64_t> pages);

  const PageChecksumsHeader& header() const { return header_; }
  void setHeader(const PageChecksumsHeader& header);
  // Makes all checksums durable, and then this header.
  void flush(const PageChecksumsHeader& header);

 private:
  void giveUp();
  void write(uint64_t offset, std::string_view bytes);
  void sync();

  std::string path_;
  Descriptor file_;
  std::atomic<bool> isInUse_ = false;
  PageChecksumsHeader header_;
  uint64_t reservedBytes_ = 0;
};

}  // namespace trainfs
