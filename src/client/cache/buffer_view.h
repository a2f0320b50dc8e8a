// A file's buffered writes, from their acknowledgement until the OST's reply; see WriteBack.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/buffered_files.h"
#include "client/cache/coherence.h"
#include "client/cache/inode.h"

namespace trainfs::client {

enum class HoldOutcome : uint8_t {
  kHeld,     // WriteBack::sendReady() must follow
  kWait,     // try again after WriteBack::afterOldest()
  kRefused,  // the write has to be synchronous
};

struct HoldResult {
  HoldOutcome outcome;
  bool isFirstChange = false;  // the write is buffered, and nothing else is unreported
};

class BufferView : InodeView {
 public:
  explicit BufferView(Inode& inode) : InodeView(inode) {}

  // Buffers a write if the file allows that. `store` copies the data. It runs under the mutex, so
  // that a recall finds the file unreported. The layout that it gets has the objects of all pieces.
  template <typename Store>
  HoldResult hold(const PlannedWrite& write, bool mayCreateObjects, const Coherence& coherence,
                  const Store& store) {
    const MutexLock lock(inode_.mutex);
    if (!mayHold(write, mayCreateObjects, coherence)) return {HoldOutcome::kRefused};
    const HoldOutcome outcome = store(inode_.held, *inode_.layout);
    if (outcome != HoldOutcome::kHeld) return {outcome};
    return {outcome, inode_.noteWrite(write)};
  }
  // False: the write with that number has ended.
  bool endGathering(uint64_t number);
  // Makes the file's only write durable, if it is unsent, no larger than that, and the only change
  // that a sync has to cover.
  void makeLoneWriteDurable(uint64_t bytesMax);
  // Marks the writes that may leave now as sent. They stay valid until finish().
  std::vector<HeldWrites::iterator> takeReady();
  // Keeps `waiter` until the oldest write ends. False: there is none. The newest of several goes on
  // gathering, because the waiting write probably continues it.
  bool awaitOldest(const Waiter& waiter);
  // Ends all gathering, and keeps `waiter` until the present writes have ended.
  void awaitAll(const Waiter& waiter);
  // Records the OST's reply and frees the buffer. Returns the waiters of the write.
  std::vector<Waiter> finish(HeldWrites::iterator write, const Result<Verifiers>& verifiers,
                             BufferedFiles& files);
  bool needsDownOst(DataClient& data) const;
  // Adds a write of an earlier process in its order. `self` is the view's inode.
  void inherit(const InodePtr& self, HeldWrite write, BufferedFiles& files);
  // Those that have buffered writes.
  std::vector<ObjectRef> objects() const;
  // The predecessor is fenced. Its writes become ready, and those of another session count as lost.
  void resumeInherited();

 private:
  bool mayHold(const PlannedWrite& write, bool mayCreateObjects, const Coherence& coherence) const
      REQUIRES(inode_.mutex);
};

}  // namespace trainfs::client
