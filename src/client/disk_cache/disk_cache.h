// The cache of file data on a local disk, between ReadAhead and FileReads. It serves and
// stores data only while the client holds the file's delegation and no client has it open for
// writing. Any failure of the disk sends reads to the OSTs. docs/design/disk-cache.md has the
// reasoning.
//
// Client owns it. Thread-safe; only start() and stop() block. Answers may run on its own threads.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "client/base/striped_mutex.h"
#include "client/base/timed_queue.h"
#include "client/cache/data_tags.h"
#include "client/disk_cache/entry_store.h"
#include "client/file/file_io.h"
#include "protocol/cache_control.h"

namespace trainfs::client {

class DiskCache final : public DataSource {
 public:
  // `alarms` must be stopped before this object is destroyed.
  DiskCache(FileIo& files, Coherence& coherence, const DataTags& tags, Alarms& alarms,
            disk::CacheOptions options);
  ~DiskCache() override { stop(); }
  DiskCache(const DiskCache&) = delete;
  DiskCache& operator=(const DiskCache&) = delete;

  // Opens the directory. Returns what is wrong with the options, or an empty string. If the disk
  // fails or hangs, it succeeds, and the cache tries again later. With CacheOptions::isInherited it
  // returns at once, and reads go to the OSTs until the directory is open.
  std::string start();
  // Finishes pending writes, saves the state and unlocks the directory. Waits for a few seconds at
  // most. Later reads go to the OSTs.
  void stop();

  void read(InodePtr inode, uint64_t offset, std::span<std::byte> into, Answer<size_t> answer,
            TransferPtr transfer = {}) override;
  void readBatch(std::vector<Request> requests) override;

  // One step of an operation of `tfs`; the caller has checked the rights. `privileged` allows kDrop
  // to remove pinned data. `transfer` needs no buffer, and serves to withdraw a fetch.
  void control(InodePtr inode, CacheCall call, bool privileged, Answer<CacheCall> answer,
               TransferPtr transfer = {});

  struct Figures {
    std::string directory;
    std::string trouble;  // why the cache is not in use now; empty if it is
    uint64_t capacityBytes = 0;
    uint64_t limitBytes = 0;  // less than the capacity if the disk lacks free space
    disk::Usage used;
    uint64_t clock = 0;  // for CacheCall::since
  };
  Figures figures() const;
  const disk::CacheCounters& counters() const { return *counters_; }

 private:
  using StorePtr = std::shared_ptr<disk::EntryStore>;
  using End = TimedQueue::End;
  using Charge = std::shared_ptr<void>;  // a part of the memory for data on its way to the disk

  struct Snapshot {
    disk::FileVersion file;
    Instant changedAt = 0;
    uint64_t firstByte = 0;  // data before it is on the MDT, and is not cached
    friend bool operator==(const Snapshot&, const Snapshot&) = default;
  };
  // All that a disk thread uses. It has its own buffer, because the thread may be late.
  struct Blocks {
    StorePtr store;
    Snapshot snapshot;
    FileRange range;
    BufferPool::Buffer buffer = {};
    Charge charge = {};
    disk::EntryStore::Loaded loaded = {};

    std::byte* at(uint64_t offset) const { return buffer.get() + (offset - range.offsetBytes); }
    FileRange cacheable(FileRange part) const;
    void load(BufferPool& pool, disk::EntryStore::Purpose purpose);
  };
  using BlocksPtr = std::shared_ptr<Blocks>;
  struct Read;
  using ReadPtr = std::shared_ptr<Read>;
  struct Command;
  using CommandPtr = std::shared_ptr<Command>;

  // disk_cache.cc: reads.
  std::optional<Snapshot> snapshotOf(Inode& inode) const;  // nothing: the data may be changing
  Charge charge(uint64_t bytes);                           // null: the memory is used up
  static BufferPool::Buffer takeBuffer(BufferPool& pool, uint64_t bytes);
  void lookUp(const ReadPtr& read);
  void lookUpTogether(std::vector<ReadPtr> reads, std::vector<BlocksPtr> blocks);
  BlocksPtr blocksFor(Read& read) const;  // null: the read bypasses the cache
  void lookedUp(const ReadPtr& read, const BlocksPtr& blocks, End how);
  void bypass(const ReadPtr& read);
  void fetchInPlace(const ReadPtr& read, const BlocksPtr& blocks);
  void fetchMissing(const ReadPtr& read, const BlocksPtr& blocks, bool stores);
  void storeLater(const BlocksPtr& blocks);

  // cache_commands.cc
  void beginCommand(const CommandPtr& command);
  void warm(const CommandPtr& command, const Snapshot& snapshot);
  void fetchForWarmup(const CommandPtr& command, const BlocksPtr& blocks);
  void finishWarmup(const CommandPtr& command, const BlocksPtr& blocks);
  // `work` may run late, so it must own all that it uses.
  void runOnDisk(const CommandPtr& command, std::function<Status(CacheCall&)> work);

  // cache_health.cc: opening, upkeep and failures.
  StorePtr usableStore() const;  // null while the cache is not in use
  bool isAwaitingPredecessor() const;
  bool hasFinished(End end);  // suspends the cache if the disk is late
  void suspend(const std::string& trouble);
  void resume(StorePtr store);
  void open(std::chrono::milliseconds lockTimeout, std::function<void(std::string)> done);
  void tickAfter(std::chrono::milliseconds delay);
  void tick();
  void maintain(const StorePtr& store, bool probing);

  FileIo& files_;
  Coherence& coherence_;
  const DataTags& tags_;
  const uint64_t processTag_;  // random
  Alarms& alarms_;
  const disk::CacheOptions options_;
  const std::shared_ptr<disk::CacheCounters> counters_ = std::make_shared<disk::CacheCounters>();
  const std::shared_ptr<std::atomic<uint64_t>> chargedBytes_ =
      std::make_shared<std::atomic<uint64_t>>(0);
  const std::shared_ptr<BufferPool> buffers_;

  mutable StripedMutex mutex_;
  StorePtr store_;  // null until the directory is open
  std::string trouble_ = "the directory is being opened";
  std::chrono::steady_clock::time_point retryAt_;
  bool warned_ = false, stopped_ = false;
  uint64_t knownIoErrors_ = 0, knownChecksumErrors_ = 0;

  TimedQueue readers_, writers_, upkeep_;
};

}  // namespace trainfs::client
