// The open files and directories of a mount, by the numbers that the kernel has for them. A number
// is never used again, and stays valid when another process takes over. Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <utility>

#include "client/ops/directory_reader.h"
#include "fuse_client/kernel/kernel_handle.h"
#include "fuse_client/restart/mount_records.h"

namespace trainfs::client {

class HandleTable {
 public:
  // It has either a file or a directory.
  struct Entry {
    Recorded<HandleRecord> record;
    std::unique_ptr<KernelHandle> file = {};
    std::shared_ptr<ops::DirectoryReader> directory = {};
    uint64_t cloneSecret = 0;  // 0: the file has not been offered
  };

  explicit HandleTable(RecordFile& records) : last_(RecordFile::firstNumber(&records)) {}

  uint64_t nextNumber() { return ++last_; }
  void add(uint64_t number, Entry entry);
  // These return nothing for an unknown number: a crash can come between a release and its reply.
  KernelHandle* file(uint64_t number);
  std::shared_ptr<ops::DirectoryReader> directory(uint64_t number);
  Entry take(uint64_t number);

  // Returns a secret for which offered() returns the file, until it is closed. 0: there is none.
  uint64_t offer(uint64_t number);
  InodeId offered(uint64_t number, uint64_t secret);
  // The same file, and the flags of its open.
  std::optional<std::pair<ops::FileHandle, int>> offeredToRead(uint64_t number, uint64_t secret);

  // For each entry that has a record. `update` must not call the table.
  void updateRecords(const std::function<void(const Entry&)>& update);

 private:
  static constexpr size_t kShards = 64;
  struct Shard {
    std::mutex mutex;
    std::unordered_map<uint64_t, Entry> entries;
  };
  Shard& shardOf(uint64_t number) { return shards_.at(number % kShards); }

  std::atomic<uint64_t> last_;
  std::array<Shard, kShards> shards_;
};

}  // namespace trainfs::client
