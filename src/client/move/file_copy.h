// Makes the objects of a move's target equal to those of its source. It compares the block
// checksums that the OSTs store, so it keeps no state about the source and corrects any earlier
// mistake. Belongs to the thread of the move, and blocks.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "client/file/layout_calls.h"
#include "client/move/block_search.h"
#include "client/move/mover.h"
#include "client/move/pending.h"
#include "client/oss/data_client.h"

namespace trainfs::client {

class FileCopy {
 public:
  struct Parts {
    DataClient& data;
    const MovePace& pace;
    Misplaced evicted;               // then nothing more is written
    std::shared_ptr<void> changing;  // each change of the target holds it until it has completed
  };
  explicit FileCopy(Parts parts) : parts_(std::move(parts)) {}
  // Withdraws the requests that are still in flight.
  ~FileCopy();
  FileCopy(const FileCopy&) = delete;
  FileCopy& operator=(const FileCopy&) = delete;

  // Has the OSSs clone the source's objects, before the first pass. The state must be `clonable`.
  // After an error the target is in an unknown state, and the move must end.
  Status clone(const MoveState& state);
  // One pass over the file, and a sync of the target. EAGAIN: an OST of the target has lost writes,
  // so another pass is needed. EHOSTDOWN: an OST is down. EINTR: cancelled.
  Status pass(const MoveState& state);

  uint64_t bytesCopied() const { return bytesCopied_; }
  StripeList existing() const;  // objects of the target

 private:
  struct Written {
    ChainId chain;
    uint64_t verifier = 0;  // of the unsynced changes; 0: there are none
  };

  int check() const;
  Status compareAndCopy(FileRange file);
  Status copyDifferences(FileRange window, const BlockChecksums& source,
                         const BlockChecksums& target);
  Status copy(FileRange range);
  Status copyChunk(FileRange chunk);
  Status punch(FileRange range);
  Status finishChange();
  Status sync();

  Parts parts_;
  const std::shared_ptr<std::atomic<bool>> unwanted_ = std::make_shared<std::atomic<bool>>(false);
  const MoveState* state_ = nullptr;  // during a pass
  bool isFirstPass_ = true;
  bool hasFailed_ = false;
  bool lostWrites_ = false;
  uint64_t bytesCopied_ = 0;
  std::map<ObjectId, Written> written_;
  // One change is in flight while the next chunk is read.
  Pending<Verifiers> change_;
  std::vector<ObjectExtent> changed_;
};

}  // namespace trainfs::client
