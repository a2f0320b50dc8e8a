// The changes that wait for the writer of the object index. The queue decides when a commit is due,
// what it contains, and which changes go to the MarkLog instead. Thread-safe.
//
// A commit is sorted by object, because LMDB updates neighbouring keys cheaply. The changes of one
// object keep their order, and no change passes one that is of no object. Changes for the log
// overtake those that may wait.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "oss/store/object_record.h"
#include "trainfs/base/mutex.h"
#include "trainfs/protocol/feature_level.h"
#include "trainfs/types.h"

namespace trainfs::oss {

struct IndexChange {
  enum class Kind : uint8_t {
    kMarkDirty,  // the record, if there is one, says that the sums of `record.changed` are in doubt
    kClean,      // `record` replaces the old one
    kRemove,     // nothing is left
    kKeys,       // only the three kinds of keys, which are marks of chains (oss/chain/marks.h)
    // Of no object:
    kDisown,       // the next server takes another verifier
    kOrderlyStop,  // nothing is dirty
    kStart,        // `start` replaces the old one of `mdt`
  };
  Kind kind = Kind::kMarkDirty;
  ObjectId object;
  ObjectRecord record;
  StoredStart start;
  uint16_t mdt = 0;
  // kMarkDirty, kClean: sums of chunks in [dropFirst, dropEnd) are forgotten; before `chunks`
  // apply.
  uint64_t dropFirst = 0, dropEnd = 0;
  std::map<uint64_t, std::vector<uint64_t>> chunks;
  std::vector<std::string> addKeys, eraseKeys;
  std::map<std::string, std::string> putKeys;  // with values, which replace the stored ones
  // It is a kKeys with only `addKeys`, or the kClean of a replica that has no record yet, with only
  // the first chunk.
  bool mayBeLogged = false;
  std::chrono::milliseconds mayWait{0};  // for other changes that can share its commit

  bool isOfNoObject() const {
    return kind == Kind::kDisown || kind == Kind::kOrderlyStop || kind == Kind::kStart;
  }
};

// Its length is bounded by the requests that the data workers admit.
class CommitQueue {
 public:
  using Done = std::function<void(int error)>;
  struct Entry {
    IndexChange change;
    Done done;
  };
  struct Batch {
    std::vector<Entry> entries;
    bool isForLog = false;
  };

  void push(IndexChange change, Done done);
  // Blocks until a batch is due. It is empty when the queue is closed and drained.
  Batch take();
  // Makes everything due at once.
  void close();
  void setFeatureLevel(FeatureLevel level) {
    const MutexLock lock(mutex_);
    level_ = level;
  }

 private:
  static constexpr size_t kBatchMax = 1024;
  static constexpr size_t kBatchWorthCommitting = 128;  // so many changes wait for no others

  bool isCommitDue() const REQUIRES(mutex_);
  Batch takeUnsorted();

  Mutex mutex_;
  std::condition_variable wake_;
  std::vector<Entry> forCommit_ GUARDED_BY(mutex_);
  std::vector<Entry> forLog_ GUARDED_BY(mutex_);
  // The latest time for the commit, if `forCommit_` is not empty.
  std::chrono::steady_clock::time_point commitAt_ GUARDED_BY(mutex_);
  FeatureLevel level_ GUARDED_BY(mutex_) = 0;
  bool closed_ GUARDED_BY(mutex_) = false;
};

}  // namespace trainfs::oss
