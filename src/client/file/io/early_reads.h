// Reads of a large released file that return before its restore has ended, and the check that they
// have returned the right bytes. See docs/design/buckets.md. Thread-safe; no call blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <unordered_map>
#include <utility>
#include <vector>

#include "client/cache/layout_view.h"
#include "client/file/io/file_reads.h"

namespace trainfs::client {

class EarlyReads {
 public:
  // A file of up to this size is verified before its first byte is read.
  static constexpr uint64_t kVerifiedFirstBytesMax = 16 * kMiB;
  // Reads of all files that await their check. Further ones wait for the whole restore.
  static constexpr size_t kUncheckedMax = 1 << 20;

  EarlyReads(IoContext& io, FileRestores& restores, FileReads& reads)
      : io_(io), restores_(restores), reads_(reads) {}

  // Before any read. It invalidates the pages of the upper cache.
  using DropPages = std::function<void(InodeId, std::function<void()> done)>;
  void setDropPages(DropPages drop) { dropPages_ = std::move(drop); }

  // What to do about a read that has failed with kFileIsReleased.
  EarlyReadPlan plan(Inode& inode, FileRange range) EXCLUDES(mutex_);

  struct Read {
    InodePtr inode;
    ArrivedPtr arrived;
    uint64_t offsetBytes = 0;
    std::span<std::byte> into;
    TransferPtr transfer;
  };
  // Fills all of `into`. kFileIsReleased: the read has to wait for the whole restore after all.
  void read(const Read& read, Answer<Done> answer) EXCLUDES(mutex_);

  // The restore has ended, so Inode::hasUncheckedReads goes without a wait for the bucket. A failed
  // check raises Inode::failedChecks before that.
  bool isChecking(const Inode& inode) EXCLUDES(mutex_);
  // Takes over the checks of an earlier process, after its handles. Returns the files whose pages
  // the caller must drop.
  std::vector<InodeId> inherit() EXCLUDES(mutex_);

 private:
  struct Served {
    FileRange range;  // empty: an earlier process has served it, and the checksum is lost
    InodeId fill;
    uint64_t checksum = 0;
  };
  struct File {
    InodePtr inode;
    Time mtime;
    // Under the mutex. `served` does not change while `isChecking` is set.
    bool isChecking = false;
    std::vector<Served> served = {};
    std::map<InodeId, Recorded<EarlyReadRecord>> records = {};  // by fill
  };
  using FilePtr = std::shared_ptr<File>;

  bool noteServed(const InodePtr& inode, const Served& served) EXCLUDES(mutex_);
  void watch(const FilePtr& file) EXCLUDES(mutex_);
  void onRestored(const FilePtr& file, Status restored) EXCLUDES(mutex_);
  void compareFrom(const FilePtr& file, size_t index);
  void fail(const FilePtr& file, const char* reason);
  void end(const FilePtr& file) EXCLUDES(mutex_);

  IoContext& io_;
  FileRestores& restores_;
  FileReads& reads_;
  DropPages dropPages_;
  Mutex mutex_;
  std::unordered_map<const Inode*, FilePtr> files_ GUARDED_BY(mutex_);
  size_t unchecked_ GUARDED_BY(mutex_) = 0;
};

}  // namespace trainfs::client
