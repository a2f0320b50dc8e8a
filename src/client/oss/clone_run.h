// One call of DataClient::clone(). For each piece it syncs the source, because an OSS clones only
// clean objects, and then requests one step after another. Its requests in flight keep it alive.
// Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "client/oss/data_client.h"
#include "trainfs/base/mutex.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::client {

class CloneRun : public std::enable_shared_from_this<CloneRun> {
 public:
  struct Reply {
    uint64_t verifier = 0;
    uint64_t nextBytes = 0;  // of a step: where the next one starts, or kBulkNowhere
  };
  using Replied = std::function<void(Result<Reply>)>;
  // Sends a kSync of the source, or a kClone. It must not complete on the caller's stack.
  using Send = std::function<void(BulkOp, const ClonePiece&, uint64_t offsetBytes, Replied)>;

  // `pieces` is not empty.
  CloneRun(std::vector<ClonePiece> pieces, Send send, DataClient::ChangeCompletion done);

  void start();

 private:
  void startNextPiece() EXCLUDES(mutex_);
  void step(size_t piece, uint64_t offsetBytes, uint64_t verifier);
  void finishPiece(size_t piece, Result<uint64_t> verifier) EXCLUDES(mutex_);

  const std::vector<ClonePiece> pieces_;
  const Send send_;
  const DataClient::ChangeCompletion done_;

  Mutex mutex_;
  Verifiers verifiers_ GUARDED_BY(mutex_);
  size_t started_ GUARDED_BY(mutex_) = 0;
  size_t finished_ GUARDED_BY(mutex_) = 0;
  int error_ GUARDED_BY(mutex_) = 0;  // the first one; then no further piece starts
};

}  // namespace trainfs::client
