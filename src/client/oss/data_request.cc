#include "client/oss/data_request.h"

#include <algorithm>

#include "client/oss/request_router.h"

namespace trainfs::client {

namespace {

// How many open frames are looked through for room. More chains than this in one operation (a sync
// of a very wide file) come to a few more frames, not to a quadratic search.
constexpr int kOpenFramesSearched = 64;

bool hasPayload(BulkOp op) {
  return op == BulkOp::kRead || op == BulkOp::kWrite;
}

bool hasRoomForChecksums(const Request& frame, const Slice& added) {
  uint32_t blocks = blockPieces(added.offsetBytes, added.lengthBytes);
  for (const Slice& slice : frame.slices)
    blocks += blockPieces(slice.offsetBytes, slice.lengthBytes);
  return blocks <= kBulkSumsMax;
}

}  // namespace

void DataOperation::noteVerifier(uint32_t piece, uint64_t verifier) {
  if (verifier == 0) return;
  std::atomic_ref place(verifiers[piece]);
  uint64_t before = 0;
  if (!place.compare_exchange_strong(before, verifier) && before != verifier)
    place.store(kVerifiersDiffer);
}

void DataOperation::complete() {
  const int code = error.load(std::memory_order_acquire);
  const auto result = [code]<typename T>(T value) {
    return code == 0 ? Result<T>(std::move(value)) : Errno(code);
  };
  if (statDone) return statDone(result(std::move(figures)));
  if (seekDone) return seekDone(result(std::move(found)));
  if (checksumsDone) return checksumsDone(result(std::move(checksums)));
  if (changeDone) return changeDone(result(std::move(verifiers)));
  done(result(Done{}));
}

void RequestList::pushBack(Request* request) {
  request->next = nullptr;
  request->previous = last_;
  (last_ == nullptr ? first_ : last_->next) = request;
  last_ = request;
  ++size_;
}

Request* RequestList::popFront() {
  Request* request = first_;
  if (request != nullptr) remove(request);
  return request;
}

void RequestList::remove(Request* request) {
  (request->previous == nullptr ? first_ : request->previous->next) = request->next;
  (request->next == nullptr ? last_ : request->next->previous) = request->previous;
  request->next = request->previous = nullptr;
  --size_;
}

void RequestList::prepend(RequestList& other) {
  if (other.empty()) return;
  other.last_->next = first_;
  (first_ == nullptr ? last_ : first_->previous) = other.last_;
  first_ = other.first_;
  size_ += other.size_;
  other.first_ = other.last_ = nullptr;
  other.size_ = 0;
}

void RequestList::swap(RequestList& other) {
  std::swap(first_, other.first_);
  std::swap(last_, other.last_);
  std::swap(size_, other.size_);
}

Request* RequestPool::take() {
  const size_t index = Stripes<List>::indexOfThread();
  {
    List& list = lists_.at(index);
    const MutexLock lock(list.mutex);
    if (!list.free.empty()) {
      Request* request = list.free.back().release();
      list.free.pop_back();
      return request;
    }
  }
  auto* request = new Request;
  request->poolList = index;
  return request;
}

void RequestPool::give(Request* request) {
  request->slices.clear();
  request->sums.clear();
  request->operation = nullptr;
  request->payloadBytes = request->badSums = request->refusals = 0;
  request->sent = request->isTimer = false;
  request->equalDenials = 0;
  request->deniedGrants = 0;
  request->replica = {};
  request->hotTurn.reset();
  List& list = lists_.at(request->poolList);
  const MutexLock lock(list.mutex);
  if (list.free.size() < kPooledRequests) {
    list.free.emplace_back(request);
  } else {
    delete request;
  }
}

FramePlanner::~FramePlanner() {
  while (Request* frame = frames_.popFront()) router_.pool().give(frame);
}

void FramePlanner::add(ChainId chain, uint64_t lengthBytes, Slice slice) {
  const uint32_t most = hasPayload(op_)             ? frameBytes_
                        : op_ == BulkOp::kChecksums ? kChecksumFrameBytes
                                                    : kPunchBytes;
  do {
    if (++extents_ > kExtentsPerOperation) return;
    // Cut at a block border, so that no block is summed in two parts for it.
    uint64_t piece = lengthBytes <= most ? lengthBytes : most - slice.offsetBytes % kBlockBytes;
    slice.lengthBytes = static_cast<uint32_t>(piece);
    Request* frame = (slice.flags & kExtentSource) != 0 ? frames_.last() : frameFor(chain, slice);
    frame->slices.push_back(slice);
    if (hasPayload(op_)) frame->payloadBytes += slice.lengthBytes;
    lengthBytes -= piece;
    slice.offsetBytes += piece;
    if (slice.data != nullptr) slice.data += piece;
  } while (lengthBytes > 0);
}

Request* FramePlanner::frameFor(ChainId chain, const Slice& slice) {
  Request* last = frames_.last();
  uint16_t mdt = slice.object.inode.birthMdt();
  bool same = last != nullptr && last->chain == chain && last->mdt == mdt;
  const bool replicated = isReplicated(chain);
  uint32_t portCount = replicated ? 0 : same ? last->portCount : router_.portCount(mdt, chain);
  uint32_t port = portCount == 0 ? 0 : workerOf(slice.object, portCount);
  int searched = 0;
  for (Request* frame = last; frame != nullptr && searched < kOpenFramesSearched;
       frame = frame->previous, ++searched) {
    bool fits = frame->mdt == mdt && frame->chain == chain && frame->port == port &&
                frame->portCount == portCount && frame->slices.size() < kBulkExtentsMax &&
                (!hasPayload(op_) || frame->payloadBytes + slice.lengthBytes <= frameBytes_) &&
                (op_ != BulkOp::kChecksums || hasRoomForChecksums(*frame, slice)) &&
                (!replicated || frame->slices.front().object == slice.object);
    if (fits) return frame;
  }
  Request* frame = router_.pool().take();
  frame->operation = operation_;
  frame->op = op_;
  frame->mdt = mdt;
  frame->chain = chain;
  frame->ost = chain.value;  // the router chooses the member of a replicated chain
  frame->port = port;
  frame->portCount = portCount;
  frames_.pushBack(frame);
  return frame;
}

RequestList FramePlanner::finish() {
  if (op_ == BulkOp::kWrite) {
    for (Request* frame = frames_.first(); frame != nullptr; frame = frame->next) {
      for (const Slice& slice : frame->slices) {
        size_t before = frame->sums.size();
        frame->sums.resize(before + blockPieces(slice.offsetBytes, slice.lengthBytes));
        sumPieces(slice.offsetBytes, {slice.data, slice.lengthBytes}, frame->sums.data() + before);
      }
    }
  }
  return std::move(frames_);
}

}  // namespace trainfs::client
