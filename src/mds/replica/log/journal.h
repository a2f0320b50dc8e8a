// What makes a metadata target durable: the log holds every command before it is applied, the store
// is an index of them that commits without waiting for the disk, and a checkpoint every few seconds
// says from where to apply the log again. After any stop but an orderly one the store goes back to
// the last checkpoint: a killed server and a power cut are the same case. docs/formats/mdt.md.
// Made and destroyed while it has no writer; append() belongs to that; owns the thread that makes
// checkpoints.
#pragma once

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "mds/replica/log/checkpoint_file.h"
#include "mds/replica/log/replica_marks.h"
#include "mds/replica/log/segment_log.h"
#include "mds/replica/log/store_fill.h"
#include "mds/state/store/buffered_store.h"
#include "mds/state/store/lmdb_store.h"

namespace trainfs::mds {

struct JournalOptions {
  LmdbOptions store;
  SegmentLogOptions log;
  // A checkpoint at the latest so long after a change: bounds what a restart has to apply again.
  std::chrono::milliseconds checkpointInterval{5000};
  // Or when the store has grown by this much: pages that were given up since the last checkpoint
  // are not used again before the next.
  uint64_t growthBytesMax = 128 * kMiB;
};

class Journal {
 public:
  // `directory` is an MDT's store, made by mkfs. The store is as the last checkpoint has it, and
  // the log may know more. `self`: the only replica of an MDT that has never had any. Throws
  // kj::Exception that names what is wrong and where: in use, of a newer format, no room. If a file
  // is damaged, it is a Corruption.
  static std::unique_ptr<Journal> open(const std::string& directory, const JournalOptions& options,
                                       const Member& self);
  // In order: what was applied is durable afterwards. The log's writer must be gone.
  ~Journal();
  Journal(const Journal&) = delete;
  Journal& operator=(const Journal&) = delete;

  const std::string& directory() const { return directory_; }
  Store& store() { return *buffered_; }
  const SegmentLog& log() const { return *log_; }
  Vote vote() const { return vote_; }

  // Durable when they return. Throw kj::Exception when the disk refuses: give up, what is on it is
  // unknown.
  void append(uint64_t firstIndex, const std::vector<LogEntry>& entries);
  void saveVote(const Vote& vote);  // any thread
  RetainedLog& retainedLog() { return log_->retained(); }

  // Any thread. Throws kj::Exception when the disk refuses: give up.
  void checkpoint();
  // Of the last one. Any thread.
  LogPrefix lastCheckpoint() const;
  // Without `isFull`. Any thread; it does not wait for a checkpoint.
  StoreFill fill() const;

 private:
  Journal(std::string directory, const JournalOptions& options);
  void openStore(const std::optional<Checkpoint>& last, const Member& self);
  void saveCheckpoint(bool clean);
  void saveFile(Checkpoint checkpoint);
  bool changed();
  void checkpointForever();
  void askForCheckpoint();

  const std::string directory_;
  const JournalOptions options_;
  std::unique_ptr<LmdbStore> store_;
  std::unique_ptr<BufferedStore> buffered_;  // over it
  std::unique_ptr<SegmentLog> log_;
  std::atomic<uint64_t> unusedBytes_ = 0, unusedAtCount_ = 0;  // see StoreFill

  std::mutex checkpointing_;   // over the group and the pin
  ReplicaGroup group_;         // as it was saved
  std::unique_ptr<Pin> pin_;   // of the last checkpoint
  mutable std::mutex saving_;  // over what follows, to vote_
  CheckpointFile file_;
  Checkpoint saved_;
  LogPrefix snapshot_;  // in it
  Vote vote_;

  std::mutex mutex_;  // over what follows
  std::condition_variable wake_;
  bool stopping_ = false, asked_ = false;
  uint64_t bytesAtCheckpoint_ = 0;
  std::thread thread_;
};

}  // namespace trainfs::mds
