// Packs the rows of JSONL files in one pass, without a list of the rows. docs/formats/shards.md.
//
// Consecutive files form a group of at least one shard's size. One thread streams a group into
// shards, so groups are packed and resumed independently. The fingerprint of a shard says whether
// it is the last of its group, so the files of a finished group are not read again.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "pack/pack_job.h"

namespace trainfs::tfs::pack {

struct RowGroup {
  size_t number = 0;
  std::span<const SourceFile> files;
  uint64_t fingerprint = 0;  // of the files and the options

  std::vector<ListedShard> shards;  // those that are finished
  uint64_t storedBytes = 0;
  bool isFinished = false;
  // Where an earlier run has stopped: the file, its packed rows, and the sum of their checksums.
  size_t resumedFile = 0;
  uint64_t resumedRows = 0, resumedChecksums = 0;
};

// Failures of single groups go to `workers`; others are thrown as Failure.
class RowShards {
 public:
  // `files` are JSONL files, sorted by name. All arguments must outlive the object.
  RowShards(const PackJob& job, const std::vector<SourceFile>& files, Workers& workers);

  // Adopts the shards that earlier runs have finished.
  void findFinished();
  // Some rows are in no shard yet.
  bool hasRowsLeft() const;
  // The target must have no partial files.
  void writeRest();

  std::vector<ListedShard> shards() const;
  uint64_t storedBytes() const;

 private:
  const PackJob& job_;
  Workers& workers_;
  std::vector<RowGroup> groups_;
};

}  // namespace trainfs::tfs::pack
