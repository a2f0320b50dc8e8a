#include "client/shared_buffers/range_batch.h"

#include <fcntl.h>
#include <kj/debug.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "client/cache/handle_view.h"
#include "client/cache/write_view.h"

namespace trainfs::client {

namespace {

// The piece that this thread is starting.
thread_local const void* startingPiece = nullptr;

struct PieceEnd {
  Result<size_t> result;
  bool hasWaited = false;
};

}  // namespace

// An operation needs a context of its own.
class RangeBatch::PieceCall final : public CallContext {
 public:
  explicit PieceCall(std::shared_ptr<RangeBatch> batch)
      : CallContext(batch->call_->client(), batch->call_->identity(), batch->call_->umask()),
        batch_(std::move(batch)) {}

 private:
  int processId() const override { return batch_->call_->processId(); }
  Places::Place admitRestoreWait() override { return batch_->admitRestoreWait(); }

  const std::shared_ptr<RangeBatch> batch_;
};

RangeBatch::RangeBatch(CallPtr call, Order order)
    : call_(std::move(call)),
      direction_(order.direction),
      files_(std::move(order.files)),
      ranges_(std::move(order.ranges)),
      clearsPrivileges_(order.clearsPrivileges),
      memory_(std::move(order.memory)),
      place_(std::move(order.place)),
      lanes_(kPiecesInFlight) {
  for (const Range& range : ranges_) results_.emplace_back(range.memory.size());
  for (size_t range = ranges_.size(); range-- > 0;)
    if (!ranges_[range].memory.empty()) rests_.push_back({range, 0, ranges_[range].memory.size()});
}

void RangeBatch::start(Answer<Results> answer) {
  const bool isWanted = call_->onGiveUp([weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->cancel();
  });
  if (!isWanted) cancel();
  spawn(run(shared_from_this()), std::move(answer));
}

Task<Result<RangeBatch::Results>> RangeBatch::run(std::shared_ptr<RangeBatch> self) {
  co_await untilReleased([self](const Waiter& ended) {
    for (size_t lane = 0; lane < kPiecesInFlight; ++lane) spawn(runLane(self, lane, ended));
  });
  {
    const MutexLock lock(self->mutex_);
    self->isConcurrent_ = self->isDraining_ = false;
  }
  co_await runLane(self, 0, nullptr);
  Results results;
  {
    const MutexLock lock(self->mutex_);
    if (!self->memory_) co_return Errno(EINTR);
    results = std::move(self->results_);
  }
  if (!self->reads()) co_await self->syncIfDurable(results);
  co_return results;
}

Task<> RangeBatch::runLane(std::shared_ptr<RangeBatch> self, size_t lane, Waiter /*ended*/) {
  for (uint64_t bytesWithoutWait = 0;;) {
    auto piece = self->takePiece(lane);
    if (!piece) co_return;
    const PieceEnd end = co_await awaitCallback<PieceEnd>([&self, piece = &*piece](auto done) {
      const void* const outer = std::exchange(startingPiece, piece);
      spawn(self->serve(*piece), [piece, done = std::move(done)](Result<size_t> result) {
        done({result, startingPiece != piece});
      });
      startingPiece = outer;
    });
    self->finishPiece(*piece, end.result);
    bytesWithoutWait = end.hasWaited ? 0 : bytesWithoutWait + piece->bytes.lengthBytes;
    piece.reset();
    if (bytesWithoutWait < kPieceBytes) continue;
    bytesWithoutWait = 0;
    co_await self->changeThread();
  }
}

// Pieces end at multiples of their size, so that no two of them share a block or a checksum.
std::optional<RangeBatch::Piece> RangeBatch::takePiece(size_t lane) {
  const MutexLock lock(mutex_);
  const auto isNeeded = [this](const Rest& rest) {
    mutex_.assertHeld();
    return results_[rest.range] && rest.beginBytes < std::min(rest.endBytes, *results_[rest.range]);
  };
  while (!rests_.empty() && !isNeeded(rests_.back())) rests_.pop_back();
  if (rests_.empty() || !memory_ || isDraining_) return std::nullopt;
  Rest& rest = rests_.back();
  const Range& range = ranges_[rest.range];
  const uint64_t offset = range.offsetBytes + rest.beginBytes;
  const uint64_t bytes =
      std::min(rest.endBytes - rest.beginBytes, kPieceBytes - (offset % kPieceBytes));
  Piece piece{.range = rest.range,
              .bytes = {offset, bytes},
              .memory = range.memory.subspan(rest.beginBytes, bytes),
              .file = &files_[range.file],
              .call = std::make_shared<PieceCall>(shared_from_this()),
              .transfer = std::make_shared<Transfer>(memory_, nullptr, Transfer::Owner::kProgram)};
  rest.beginBytes += bytes;
  lanes_[lane] = {piece.file->handle.inode, piece.call, piece.transfer};
  return piece;
}

// Pieces in flight to other files can hold the whole quota grant. So after EDQUOT the pieces go on
// one at a time.
void RangeBatch::finishPiece(const Piece& piece, Result<size_t> result) {
  const MutexLock lock(mutex_);
  const uint64_t begin = piece.bytes.offsetBytes - ranges_[piece.range].offsetBytes;
  const uint64_t end = begin + piece.bytes.lengthBytes;
  Result<uint64_t>& total = results_[piece.range];
  if (!total || (result && begin + *result == end)) return;
  if (result.errnoOrZero() == EDQUOT && isConcurrent_) {
    isDraining_ = true;
    rests_.push_back({piece.range, begin, end});
  } else if (!result) {
    total = result.error();
  } else if (reads()) {
    total = std::min(*total, begin + *result);
  } else {
    KJ_ASSERT(*result != 0);
    rests_.push_back({piece.range, begin + *result, end});
  }
}

// A piece may not have reached the operation that would withdraw it.
void RangeBatch::cancel() {
  MutexLock lock(mutex_);
  const auto memory = std::exchange(memory_, nullptr);
  const auto lanes = lanes_;
  lock.unlock();
  for (const InFlight& piece : lanes) {
    if (const auto call = piece.call.lock()) call->giveUp();
    if (const auto transfer = piece.transfer.lock())
      ops::withdrawal(call_->client(), piece.inode, transfer, direction_)();
  }
}

// All pieces count as one waiting call.
Places::Place RangeBatch::admitRestoreWait() {
  const MutexLock lock(mutex_);
  if (waitsForRestore_) return place_;
  auto place = call_->admitRestoreWait();
  waitsForRestore_ = place != nullptr;
  if (place) place_ = place;
  return place;
}

Task<Result<size_t>> RangeBatch::readPiece(const Piece& piece) {
  const auto parts = co_await ops::read(piece.call, piece.file->handle,
                                        {.offsetBytes = piece.bytes.offsetBytes,
                                         .buffer = piece.memory,
                                         .flags = piece.file->flags | O_DIRECT,
                                         .transfer = piece.transfer});
  if (!parts) co_return parts.error();
  KJ_ASSERT(parts->size() == 1 && parts->front().iov_base == piece.memory.data());
  co_return parts->front().iov_len;
}

// O_DIRECT keeps the data out of the write buffers, whose copy a killed caller could outrun.
Task<Result<size_t>> RangeBatch::writePiece(const Piece& piece, bool shields) {
  const File& file = *piece.file;
  Inode& inode = *file.handle.inode;
  auto mode = ops::chooseWriteMode(*piece.call, file.handle,
                                   {.flags = O_DIRECT, .clearsPrivileges = clearsPrivileges_},
                                   piece.memory.size());
  if (!mode) co_return mode.error();
  mode->durable = false;  // see syncIfDurable()
  const bool mayGrow = WriteView(inode).mayGrowFile(piece.bytes.endBytes());
  const auto written = co_await ops::write(
      piece.call, file.handle,
      {piece.bytes.offsetBytes, piece.memory, *std::move(mode), piece.transfer, shields});

  UpperCache& upper = call_->client().upperCache();
  if (written && mayGrow && HandleView(inode).isMappable()) {
    const uint64_t sizeBytes = WriteView(inode).endOfWritten(piece.bytes.offsetBytes + *written);
    co_await awaitCallback([&upper, id = inode.id, sizeBytes](auto done) {
      upper.extend(id, sizeBytes, std::move(done));
    });
  }
  upper.invalidateAcls(inode.id);  // and the size and times, also after a part has failed
  co_return written;
}

Task<> RangeBatch::syncIfDurable(Results& results) {
  const File& file = files_.front();
  const auto mode = ops::chooseWriteMode(*call_, file.handle, {.flags = file.flags}, 0);
  const auto hasData = [](const Result<uint64_t>& result) { return result && *result != 0; };
  if (!mode || !mode->durable || std::ranges::none_of(results, hasData)) co_return;
  const Status synced =
      co_await awaitCallback<Status>([call = call_, handle = file.handle](auto done) {
        ops::sync(call, handle, std::move(done));
      });
  if (!synced) std::ranges::replace_if(results, hasData, Result<uint64_t>(synced.error()));
}

}  // namespace trainfs::client
