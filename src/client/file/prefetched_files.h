// The contents of small files that were prefetched whole. FileReads serves reads from them, each
// byte once: the kernel's page cache has it afterwards. A file's contents are valid only if it has
// neither changed nor been recalled since before they were requested. Thread-safe.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

#include "client/base/statistics.h"
#include "client/cache/coherence.h"
#include "client/cache/inode.h"
#include "client/oss/transfer.h"

namespace trainfs::client {

class PrefetchedFiles {
 public:
  static constexpr uint64_t kBytesMax = 64 * kMiB;
  static constexpr size_t kFilesMax = 4096;
  static constexpr uint32_t kTicksMax = 12;  // for which a file stays unread

  struct Request {
    InodePtr inode;
    TransferPtr transfer;  // has the memory
    uint64_t bytes = 0;
  };

  explicit PrefetchedFiles(Coherence& coherence) : coherence_(coherence) {}

  // Returns what the caller must read, and then pass to arrived(). Nothing: the file is here
  // already, may not be cached, or does not fit.
  std::optional<Request> begin(const InodePtr& inode, Statistics& statistics);
  void arrived(const Request& request, bool good);

  enum class Found { kNo, kYes, kInFlight };
  struct Reader {
    const Transfer* transfer;     // which tells the prefetch itself from other reads
    std::function<bool()> claim;  // called before the copy. False: the memory is gone
    std::function<void()> retry;  // runs once after kInFlight
  };
  // The caller must have shared access to the inode.
  Found read(Inode& inode, uint64_t offsetBytes, std::span<std::byte> into, Reader reader);
  bool contains(InodeId file);
  bool isEmpty() const { return count_ == 0; }

  // Call every few seconds. Returns the requests that were in flight at the last call already.
  // They count as failed, and the caller must withdraw them.
  std::vector<Request> tick();

 private:
  using Retries = std::vector<std::function<void()>>;
  struct File {
    Request request;
    DataVersion version;
    Statistics* statistics;
    uint64_t givenBytes = 0;
    uint32_t ticks = 0;
    bool arrived = false;
    Retries retries = {};
  };
  using Files = std::unordered_map<InodeId, File>;

  std::optional<DataVersion> versionOf(Inode& inode) const;
  Files::node_type extract(Files::iterator file);  // needs mutex_

  Coherence& coherence_;
  std::atomic<size_t> count_{0};
  std::mutex mutex_;  // before an inode's
  Files files_;
  uint64_t bytes_ = 0;
  bool needsTrim_ = false;
};

}  // namespace trainfs::client
