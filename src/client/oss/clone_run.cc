#include "client/oss/clone_run.h"

#include <utility>

namespace trainfs::client {

CloneRun::CloneRun(std::vector<ClonePiece> pieces, Send send, DataClient::ChangeCompletion done)
    : pieces_(std::move(pieces)),
      send_(std::move(send)),
      done_(std::move(done)),
      verifiers_(pieces_.size()) {}

// The limit leaves most of a channel's window to other requests.
void CloneRun::start() {
  constexpr int kPiecesInFlight = 16;
  for (int i = 0; i < kPiecesInFlight; ++i) startNextPiece();
}

void CloneRun::startNextPiece() {
  size_t piece = 0;
  {
    const MutexLock lock(mutex_);
    if (error_ != 0 || started_ == pieces_.size()) return;
    piece = started_++;
  }
  send_(BulkOp::kSync, pieces_[piece], 0, [self = shared_from_this(), piece](Result<Reply> reply) {
    if (!reply) return self->finishPiece(piece, reply.error());
    if (reply->verifier == 0) return self->finishPiece(piece, uint64_t{0});
    self->step(piece, 0, 0);
  });
}

// `verifier` is that of the earlier steps, or 0.
void CloneRun::step(size_t piece, uint64_t offsetBytes, uint64_t verifier) {
  send_(BulkOp::kClone, pieces_[piece], offsetBytes,
        [self = shared_from_this(), piece, offsetBytes, verifier](Result<Reply> reply) {
          if (!reply) return self->finishPiece(piece, reply.error());
          // The OST was busy with other clones for a while.
          if (reply->nextBytes == offsetBytes) return self->step(piece, offsetBytes, verifier);
          const uint64_t all =
              verifier == 0 || verifier == reply->verifier ? reply->verifier : kVerifiersDiffer;
          if (reply->nextBytes == kBulkNowhere) return self->finishPiece(piece, all);
          self->step(piece, reply->nextBytes, all);
        });
}

void CloneRun::finishPiece(size_t piece, Result<uint64_t> verifier) {
  bool isLast = false;
  int error = 0;
  Verifiers verifiers;
  {
    const MutexLock lock(mutex_);
    if (verifier) verifiers_[piece] = *verifier;
    if (error_ == 0) error_ = verifier.errnoOrZero();
    error = error_;
    isLast = ++finished_ == (error != 0 ? started_ : pieces_.size());
    if (isLast) verifiers = std::move(verifiers_);
  }
  if (!isLast) return startNextPiece();
  done_(error != 0 ? Result<Verifiers>(Errno(error)) : Result<Verifiers>(std::move(verifiers)));
}

}  // namespace trainfs::client
