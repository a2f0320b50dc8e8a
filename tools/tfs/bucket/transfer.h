// Restores, releases or exports many files, with a progress bar and a summary. One thread owns it.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "tfs/bucket/bucket_commands.h"
#include "tfs/cli/command.h"
#include "tree/bucket_tasks.h"

namespace trainfs::tfs {

// The error for a load that does not fit. `shortage` is that of SpaceNeed.
Failure loadDoesNotFit(const std::string& shortage);

class BucketTransfer {
 public:
  BucketTransfer(rpc::bucket::TaskKind kind, const BucketOptions& options, Failures& failures);

  // For the progress bar.
  void plan(uint64_t files, uint64_t bytes);
  // Blocks while enough tasks are queued.
  void add(std::string path, uint64_t sizeBytes, BucketChannel channel);
  void skip() { ++skippedFiles_; }
  void finish();
  bool hasStopped() const { return tasks_.hasStopped(); }

  uint64_t doneFiles() const { return doneFiles_; }
  uint64_t doneBytes() const { return doneBytes_; }
  void printSummary() const;

 private:
  void take(const BucketTasks::Outcome& outcome);
  void showBar() const;
  double seconds() const;

  const rpc::bucket::TaskKind kind_;
  const BucketOptions& options_;
  Failures& failures_;
  uint64_t plannedFiles_ = 0, plannedBytes_ = 0, endedFiles_ = 0, endedBytes_ = 0;
  uint64_t doneFiles_ = 0, doneBytes_ = 0, skippedFiles_ = 0, localFiles_ = 0;
  std::chrono::steady_clock::time_point startedAt_ = std::chrono::steady_clock::now();
  BucketTasks tasks_;
};

}  // namespace trainfs::tfs
