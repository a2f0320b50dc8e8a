// Write-back of the dirty pages of shared mappings. The kernel waits for it uninterruptibly, and so
// does every invalidation of the file. Its reply therefore never waits for another client, and
// comes from memory if the OSTs are slow or down. fsync and close wait for the rest. Thread-safe.
#pragma once

#include <atomic>
#include <chrono>
#include <span>

#include "client/file/io/file_writes.h"

namespace trainfs::client {

class MappedWrites {
 public:
  static constexpr std::chrono::milliseconds kReplyWithin{500};
  // Beyond either limit, the reply waits for the OSTs.
  static constexpr size_t kEarlyWritesMax = 4096, kEarlyBytesMax = 256 * kMiB;

  MappedWrites(FileWrites& writes, Alarms& alarms) : writes_(writes), alarms_(alarms) {}

  // Copies the data. A failure is among the inode's losses.
  void write(const InodePtr& inode, uint64_t offsetBytes, std::span<const std::byte> data,
             Answer<size_t> answer);
  // True if the OSTs have everything that was answered.
  bool isSettled() const { return earlyWrites_ == 0; }
  // True if no write is in progress, answered or not.
  bool isIdle() const { return unfinishedWrites_ == 0; }

 private:
  struct Write;
  using WritePtr = std::shared_ptr<Write>;

  void send(const WritePtr& write);
  void answerEarly(const WritePtr& write);
  void finish(const WritePtr& write);

  FileWrites& writes_;
  Alarms& alarms_;
  std::atomic<size_t> unfinishedWrites_{0}, earlyWrites_{0}, earlyBytes_{0};
};

}  // namespace trainfs::client
