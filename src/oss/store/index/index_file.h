// Reads the file of a closed object index without LMDB, which cannot open a damaged one safely.
// Decides which commit is the newest, and whether `data.sums` describes it. docs/formats/ost.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lmdb/checked_pages.h"

namespace trainfs::oss {

// Identifies the list of the pages that this transaction has freed. LMDB takes those lists in
// order, so while this one is unchanged, no program has overwritten a page of that commit.
// The hash is 0 if there is no such list.
CommitId idOfFreedPages(const LmdbTree& freeList, uint64_t transaction);

class IndexFile {
 public:
  // Throws std::runtime_error if the file exists, but its meta pages cannot be read.
  explicit IndexFile(const std::string& directory);
  ~IndexFile();
  IndexFile(const IndexFile&) = delete;
  IndexFile& operator=(const IndexFile&) = delete;

  bool isEmpty() const { return file_.empty(); }  // or missing
  // Why the last commit may be lost. Empty if the meta pages are intact.
  const std::string& damage() const { return damage_; }
  bool hasCurrentChecksums() const { return hasCurrentChecksums_; }
  // As far as it is known, even if that commit is lost.
  uint64_t lastTransaction() const;

  // The records of the newest commit that is intact. Call it once.
  void salvage(const LmdbTree::Salvage& report);
  // Throws if the whole disk fails, so that a page which cannot be read may well be intact.
  void requireReadableDisk() const;

 private:
  void map(const std::string& path);
  void chooseCommit();
  bool isLaterCommit(const LmdbMeta& meta);

  const std::string directory_;
  const std::optional<PageChecksumsHeader> header_;
  std::string_view file_;
  std::vector<LmdbMeta> metas_;  // the valid ones, newest first
  std::optional<LmdbMeta> chosen_;
  std::string damage_;
  bool hasCurrentChecksums_ = false;
};

}  // namespace trainfs::oss
