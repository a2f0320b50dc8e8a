// A store whose small transactions share one of the store below. LMDB writes every page on the way
// to a changed key anew with each commit, a dozen for one create, and under a checkpoint's pin none
// of them where an earlier one was. What is committed here is seen at once; the store below has
// whole transactions, in order, later. docs/formats/mdt.md.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <vector>

#include "mds/state/store/recent_changes.h"
#include "mds/state/store/saved_values.h"
#include "mds/state/store/store.h"
#include "mds/state/store/write_buffer.h"
#include "trainfs/types.h"

namespace trainfs::mds {

class BufferedStore final : public Store {
 public:
  static constexpr uint64_t kRoomBytesDefault = 16 * kMiB;
  // The records that a short transaction may read and change.
  static constexpr size_t kShortRecordsMax = 256;

  // `below` outlives this and its snapshots, and has no other writer. What is not flushed at the
  // end is gone. What waits could at worst take `roomBytes` of it, and no more than it can spare.
  explicit BufferedStore(Store& below, uint64_t roomBytes = kRoomBytesDefault,
                         SavedValuesOptions saving = {})
      : below_(below), roomBytes_(roomBytes), saving_(std::move(saving)) {}

  std::unique_ptr<View> snapshot() override;
  std::unique_ptr<View> snapshotInMemory() override;
  std::unique_ptr<View> snapshotForScrub() override;
  StoreDamage& damage() override { return below_.damage(); }
  uint64_t changesDigest() const override { return changesDigest_; }
  const RecentChanges* recentChanges() const override { return &changes_; }
  // It holds no snapshot of the store below, and must not outlive this store.
  std::unique_ptr<LongSnapshot> longSnapshot() override;
  // Throws kj::Exception of type OVERLOADED while the buffer is full and the store below is, too.
  std::unique_ptr<Txn> begin() override;
  std::unique_ptr<Txn> beginShort() override;
  // Nothing waits where room is not plenty, unless it does not fit: then there is none.
  Room makeRoom() override;

  // The store below has all that was committed. False: it is full. Any thread that has no
  // transaction; waits for the writer's.
  bool flush();

 private:
  class Snapshot;
  class Transaction;
  class ShortTransaction;

  // writing_ held.
  bool isFull(size_t moreChanges = 0) const;
  bool writeDown();
  void saveOldValues(const View& present);

  Store& below_;
  const uint64_t roomBytes_;
  const SavedValuesOptions saving_;
  RecentChanges changes_;
  std::atomic<uint64_t> changesDigest_ = 0;
  std::mutex writing_;  // held by a transaction, and while the buffer is written down
  bool knowsRoom_ = false;  // nothing was written down since makeRoom(); needs only writing_
  std::mutex mutex_;    // over what follows; who changes it has both
  std::shared_ptr<WriteBuffer> buffer_ = std::make_shared<WriteBuffer>();
  WriteBuffer::Version committed_ = 0;  // of this buffer; 0: nothing
  std::vector<std::weak_ptr<SavedValues>> readers_;  // of long snapshots; needs only mutex_
};

}  // namespace trainfs::mds
