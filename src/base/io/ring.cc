#include "trainfs/base/ring.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <system_error>

#include "base/io/ring_backend.h"

namespace trainfs {

namespace {

[[noreturn]] void fail(int error, const char* what) {
  throw std::system_error(error, std::generic_category(), what);
}

// Refusals that go away once completions are reaped, memory is free again or a signal is handled.
bool passing(int error) {
  return error == EINTR || error == EAGAIN || error == EBUSY || error == ETIME;
}

}  // namespace

Ring::Ring(uint32_t entries, uint32_t spinMicroseconds, IoBackend backend)
    : spinner_(spinMicroseconds) {
  if (entries == 0) fail(EINVAL, "a ring needs at least one entry");
  std::string whyEpoll = "selected by an option";
  if (backend == IoBackend::kAuto) backend_ = makeUringBackend(entries, whyEpoll);
  if (backend_) return;
  backend_ = makeEpollBackend(entries);
  recordEpollBackend(whyEpoll);
}

Ring::~Ring() = default;

std::string Ring::missingFlags() const {
  return backend_->missingFlags();
}

io_uring_sqe* Ring::take() {
  io_uring_sqe* sqe = backend_->take();
  attach(sqe, nullptr);  // the slot still has the data of its last use
  ++inFlight_;
  return sqe;
}

bool Ring::next(Outcome& outcome) {
  if (!backend_->next(outcome)) return false;
  --inFlight_;
  return true;
}

bool Ring::spin() {
  auto any = [this] {
    backend_->enter({});
    return backend_->ready() != 0;
  };
  return spinner_.begins() && spinner_.until(any);
}

unsigned Ring::run(std::chrono::milliseconds timeout) {
  if (!setAside_.empty()) timeout = {};
  if (timeout.count() == 0 || !spin()) backend_->enter(timeout);
  unsigned ran = 0;
  for (; !setAside_.empty(); ++ran) {
    Outcome outcome = setAside_.front();
    setAside_.pop_front();
    if (outcome.completion != nullptr) outcome.completion->completed(outcome.result);
  }
  // Only what is there now: completions that queue and complete more must not keep the caller here.
  Outcome outcome;
  for (unsigned ready = backend_->ready(); ready > 0 && next(outcome); --ready, ++ran)
    if (outcome.completion != nullptr) outcome.completion->completed(outcome.result);
  return ran;
}

int Ring::await(const Completion* completion) {
  for (auto aside = setAside_.begin(); aside != setAside_.end(); ++aside) {
    if (aside->completion != completion) continue;
    int result = aside->result;
    setAside_.erase(aside);
    return result;
  }
  for (Outcome outcome;;) {
    while (next(outcome)) {
      if (outcome.completion == completion) return outcome.result;
      setAside_.push_back(outcome);
    }
    backend_->enter(std::chrono::milliseconds(-1));
  }
}

Waker::Waker(Ring& ring, std::function<void()> onWake) : ring_(ring), onWake_(std::move(onWake)) {
  eventFd_ = eventfd(0, EFD_CLOEXEC);
  if (eventFd_ < 0) fail(errno, "eventfd");
  arm();
}

Waker::~Waker() {
  wake();  // ends the read that is always in flight
  ring_.await(this);
  close(eventFd_);
}

void Waker::wake() {
  uint64_t one = 1;
  while (write(eventFd_, &one, sizeof one) < 0)
    if (errno != EINTR) fail(errno, "eventfd");
}

void Waker::arm() {
  auto* sqe = ring_.take();
  io_uring_prep_read(sqe, eventFd_, &value_, sizeof value_, kRingNoOffset);
  Ring::attach(sqe, this);
}

void Waker::completed(int result) {
  if (result < 0 && !passing(-result)) fail(-result, "eventfd");
  arm();
  if (result > 0) onWake_();
}

}  // namespace trainfs
