// What an OST knows about its objects: size, version, whether the sums are to be trusted, and the
// sums; and what it can promise about writes that were not synced. An LMDB environment in
// DIR/index; format: docs/formats/ost.md.
//
// One writer thread takes batches of changes from a CommitQueue, and makes each durable with one
// transaction or one record of the MarkLog.
// Each data worker reads through a Reader of its own.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "oss/store/index/commit_queue.h"
#include "oss/store/index/start_file.h"
#include "oss/store/mark_log.h"
#include "oss/store/object_record.h"
#include "oss/store/verifier_note.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::oss {

class IndexDatabase;
class IndexTransaction;

// Names this run of the machine; another after each start of it.
uint64_t bootOfMachine();

class ObjectIndex {
 public:
  static constexpr uint64_t kUsualMapBytes = 64 * kGiB;  // address space, not memory or disk

  // `note`: the file of a VerifierNote. Throws std::runtime_error that says what is wrong, and
  // where. `olderCopy`: the target may lack synced data too, so it gets a new verifier.
  // `mapBytes`: a change that would make the index larger fails with ENOSPC.
  // It rebuilds an index that is too damaged to open.
  ObjectIndex(const std::string& directory, const std::string& note,
              uint64_t boot = bootOfMachine(), bool olderCopy = false,
              uint64_t mapBytes = kUsualMapBytes);
  ~ObjectIndex();  // finishes what waits
  ObjectIndex(const ObjectIndex&) = delete;

  // Any thread. `done` runs on the writer thread when the change is durable (0), or with the errno
  // of what went wrong: then nothing was changed.
  using Done = CommitQueue::Done;
  void change(IndexChange change, Done done);
  // Blocks until all are done, and returns the first error.
  Status changeAndWait(std::vector<IndexChange> changes);
  // Any thread. It decides what may be only in the log, which older programs miss after a crash.
  void setFeatureLevel(FeatureLevel level) { queue_.setFeatureLevel(level); }
  // Transactions since the index was opened.
  uint64_t commits() const { return commits_; }

  // ---- for the MDS, which recognizes a disk that has gone back; see OstStats in oss.capnp ----
  uint64_t resumedAt(uint16_t mdt);
  void noteSingleCopyChanged() { singleCopiesChanged_ = true; }
  struct Progress {
    uint64_t commits = 0, singleCopiesChangedAt = 0;
  };
  // For one thread. If marks are only in the log, it starts a commit, which the next call reports.
  Progress reportProgress();

  // ---- damage ----
  // What has needed a damaged page has failed with EIO.
  bool isDamaged() const { return isDamaged_; }
  std::string damage();
  uint64_t mapBytes() const;
  // A rebuild or the log has lost records, and MDT0 did not know that when the index was opened.
  bool hasLostRecords() const { return hasLostRecords_; }
  // See IndexDatabase::scrub(). It also ends at a damaged page.
  std::optional<std::string> scrub(const std::string& from, size_t bytes);
  // Before the first change. Makes all unverified records dirty, except those of fragments, and
  // returns their number.
  Result<uint64_t> acceptUnverified();

  // Stands for the memory that unsynced writes are in. A write that was made under another one may
  // be lost. It outlives this process, as the page cache does, but the machine's run only if it was
  // stopped in order. Not 0.
  uint64_t verifier() const { return verifier_; }
  // Some writes were lost: they are known to this process, but must not look unharmed to the next.
  void disownUnsynced();
  // The disk fails, so the verifier outlives this process only if everything is synced first.
  void distrustPageCache() { note_.remove(); }
  // Any thread. What the file system lost belongs to no single object: nothing can be promised any
  // more until the next start.
  void giveUp() { givenUp_ = true; }
  bool givenUp() const { return givenUp_; }

  // The last server did not stop in order: it may have left objects that are not clean.
  bool foundUnclean() const { return foundUnclean_; }
  // And what it had not synced may be gone, so the verifier is a new one.
  bool lostUnsynced() const { return lostUnsynced_; }
  // Before an orderly end with nothing dirty left.
  void noteOrderlyStop();

  // The start that an MDT is to accept; before an MDT is offered its first one, beginStart() makes
  // that durable. If accepted() does not hold after it has, that was one of which an earlier server
  // has not learned the fate, and the next has to be accepted, too, before anything is served.
  void beginStart(uint16_t mdt, Done done);
  StoredStart start(uint16_t mdt);
  bool accepted(uint16_t mdt) { return start(mdt).accepted == start(mdt).current; }
  // The MDT has accepted start().current.
  void noteAccepted(uint16_t mdt, Done done);

  using Found = StoredRecord;

  // Belongs to one thread; goes before the index.
  class Reader {
   public:
    explicit Reader(ObjectIndex& index) : index_(index) {}
    Reader(const Reader&) = delete;
    // ENOENT: no record. EIO: not readable, logged.
    Result<Found> find(const ObjectId& object);
    bool isUnverified(const ObjectId& object) {
      const auto found = find(object);
      return found && found->record.unverified;
    }
    // Sums of a chunk other than the first; none: zero blocks.
    Result<std::vector<uint64_t>> sums(const ObjectId& object, uint64_t chunk);
    // The first chunk from `chunk` (not 0) on that has sums; ~0: none.
    Result<uint64_t> nextChunk(const ObjectId& object, uint64_t chunk);
    // ENOENT: no such key.
    Result<std::string> get(const std::string& key);
    // Up to `most` keys that start with `prefix`, ascending from `from`.
    Result<std::vector<std::string>> keys(const std::string& prefix, const std::string& from,
                                          size_t most);

   private:
    ObjectIndex& index_;
  };

 private:
  using Waiting = CommitQueue::Entry;

  // Returns the damage that prevents it, or an empty string.
  std::string tryOpen(uint64_t boot, bool olderCopy, uint64_t mapBytes);
  void beginRun(uint64_t boot, bool olderCopy);
  void checkFormat(IndexTransaction& transaction);
  void beginStarts(IndexTransaction& transaction);
  void saveStarts();
  void storeNext(uint16_t mdt, const StoredStart& next, Done done);
  void applyLog(IndexTransaction& transaction, bool withValues);
  bool dependsOnLog(const IndexChange& change) const;
  bool appendToLog(std::vector<Waiting>& batch);
  void writeLoop();
  void write(std::vector<Waiting> batch);
  // If it throws, `culprit` is the change that could not be applied, or the end.
  void commit(std::vector<Waiting>& batch, std::vector<Waiting>::iterator& culprit);
  // Calls `use`. Logs what the database throws, and returns that as an errno, or 0.
  int errnoOf(const auto& use);

  const std::string directory_;
  const VerifierNote note_;
  std::shared_ptr<IndexDatabase> database_;
  uint64_t verifier_ = 0;
  bool foundUnclean_ = false, lostUnsynced_ = false, hasLostRecords_ = false;
  std::atomic<bool> givenUp_{false}, disown_{false}, reportedFullMap_{false};
  std::atomic<uint64_t> commits_{0};
  std::atomic<bool> isDamaged_{false}, loggedSinceCommit_{false}, singleCopiesChanged_{false};
  uint64_t singleCopiesChangedAt_ = 0;
  std::unique_ptr<MarkLog> log_;
  std::set<ObjectId> logged_;  // objects with keys that are only in the log; of the writer thread
  bool hasLoggedRecords_ = false;  // likewise: the records of objects are among those keys
  CommitQueue queue_;
  std::mutex mutex_;  // guards damage_ and starts_
  std::string damage_;
  struct Start : KnownStart {
    bool isLeftover = false;  // of an earlier server
  };
  std::map<uint16_t, Start> starts_;  // by MDT
  std::thread writer_;
};

}  // namespace trainfs::oss
