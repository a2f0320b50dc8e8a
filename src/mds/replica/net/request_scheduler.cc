#include "mds/replica/net/request_scheduler.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

// kj takes 16 events from epoll at a time. A poll that brought this many messages may have left
// sockets unread, so the loop polls again before the next slice: reading is much cheaper than
// executing.
constexpr uint64_t kBusyPollMessages = 8;
constexpr int kPollsPerSliceMax = 32;

class LineMarker final : public RequestScheduler::Source {
 public:
  LineMarker(kj::PromiseFulfiller<void>& reached, RequestScheduler& scheduler) : reached_(reached) {
    scheduler.enqueue(*this, RequestScheduler::Priority::kHigh);
  }
  size_t takeTurn() override {
    reached_.fulfill();
    return 0;
  }

 private:
  kj::PromiseFulfiller<void>& reached_;
};

}  // namespace

void RequestScheduler::Source::leave() {
  if (line_ != nullptr) std::exchange(line_, nullptr)->erase(position_);
}

RequestScheduler::RequestScheduler(Yield yield)
    : yield_(std::move(yield)), running_(run().eagerlyEvaluate([](kj::Exception&& exception) {
        spdlog::critical("cannot schedule requests, stopping: {}", words(exception));
        std::abort();
      })) {}

bool RequestScheduler::tryStart() {
  if (credits_ == 0 || !isIdle()) return false;
  --credits_;
  return true;
}

void RequestScheduler::enqueue(Source& source, Priority priority) {
  auto* line = priority == Priority::kHigh ? &high_ : &normal_;
  if (source.line_ == line || source.line_ == &high_) return;
  source.leave();
  source.line_ = line;
  source.position_ = line->insert(line->end(), &source);
  enqueued_.notify();
}

kj::Promise<void> RequestScheduler::afterHighPriority() {
  if (high_.empty()) return kj::READY_NOW;
  return kj::newAdaptedPromise<void, LineMarker>(*this);
}

void RequestScheduler::addMessage(size_t bytes) {
  ++received_;
  ++queuedMessages_;
  queuedBytes_ += bytes;
}

void RequestScheduler::removeMessage(size_t bytes) {
  --queuedMessages_;
  queuedBytes_ -= bytes;
}

kj::Promise<void> RequestScheduler::run() {
  for (;;) {
    while (isIdle()) co_await enqueued_.wait();
    for (int polls = 0; polls < kPollsPerSliceMax; ++polls) {
      uint64_t before = received_;
      co_await yield_();
      if (received_ - before < kBusyPollMessages) break;
    }
    runSlice();
  }
}

void RequestScheduler::runSlice() {
  credits_ = kSliceRequests;
  while (credits_ > 0 && !isIdle()) {
    bool high = normal_.empty() || (highIsNext_ && !high_.empty());
    highIsNext_ = !high;
    Source* source = (high ? high_ : normal_).front();
    source->leave();
    credits_ -= std::min(credits_, source->takeTurn());
  }
}

}  // namespace trainfs::mds
