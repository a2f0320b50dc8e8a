// The io_uring back end of a Ring.
#include <liburing.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <memory>
#include <string>
#include <system_error>

#include "base/io/ring_backend.h"
#include "base/small_file.h"
#include "trainfs/base/io_backend.h"

namespace trainfs {

namespace {

constexpr unsigned kCompletionsPerEntry = 8;
constexpr int kSubmitAttemptsMax = 1000;

// Best first. A kernel rejects flags that it does not know with EINVAL.
constexpr std::array<unsigned, 3> kUringSetupFlags = {
    IORING_SETUP_SUBMIT_ALL | IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN,  // Linux 6.1
    IORING_SETUP_SUBMIT_ALL | IORING_SETUP_COOP_TASKRUN,  // Linux 5.19
    0,
};

// Linux 5.12 has all of these. Without EXT_ARG, liburing would add timeout entries of its own.
constexpr unsigned kUringFeaturesNeeded =
    IORING_FEAT_NODROP | IORING_FEAT_FAST_POLL | IORING_FEAT_EXT_ARG | IORING_FEAT_NATIVE_WORKERS;

// Throws unless the error goes away once completions are reaped, memory is free again or a signal
// has been handled.
void checkUringEnter(int result) {
  if (result >= 0 || result == -EINTR || result == -EAGAIN || result == -EBUSY || result == -ETIME)
    return;
  throw std::system_error(-result, std::generic_category(), "io_uring_enter");
}

std::string explainUringRefusal(const char* call, int error) {
  std::string failure = std::string(call) + ": " + std::generic_category().message(error);
  const std::string disabled = firstLineOf("/proc/sys/kernel/io_uring_disabled");
  if (error == EPERM && (disabled == "1" || disabled == "2"))
    return failure + " (kernel.io_uring_disabled is " + disabled + ")";
  if (error == EPERM || error == EACCES) return failure + " (seccomp filter or security module)";
  if (error == ENOSYS) return failure + " (seccomp filter, or a kernel without io_uring)";
  if (error == ENOMEM) return failure + " (the limit on locked memory may be too low: ulimit -l)";
  return failure;
}

class UringBackend final : public RingBackend {
 public:
  ~UringBackend() override {
    if (open_) io_uring_queue_exit(&ring_);
  }

  // Returns why the ring cannot be used, or an empty string.
  std::string open(uint32_t entries) {
    int result = -EINVAL;
    for (const unsigned flags : kUringSetupFlags) {
      io_uring_params params{};
      params.flags = flags | IORING_SETUP_CQSIZE;
      params.cq_entries = entries * kCompletionsPerEntry;
      result = io_uring_queue_init_params(entries, &ring_, &params);
      if (result != -EINVAL) break;
    }
    if (result < 0) return explainUringRefusal("io_uring_setup", -result);
    open_ = true;
    if ((ring_.features & kUringFeaturesNeeded) != kUringFeaturesNeeded)
      return "the kernel's io_uring is older than that of Linux 5.12";
    // A seccomp filter can allow the setup and still refuse this call.
    result = io_uring_get_events(&ring_);
    if (result < 0 && result != -EINTR) return explainUringRefusal("io_uring_enter", -result);
    return whichOperationIsMissing();
  }

  io_uring_sqe* take() override {
    for (int attempt = 0; attempt < kSubmitAttemptsMax; ++attempt) {
      if (auto* sqe = io_uring_get_sqe(&ring_)) return sqe;
      checkUringEnter(io_uring_submit(&ring_));
    }
    throw std::system_error(EAGAIN, std::generic_category(),
                            "io_uring_enter: submission queue stays full");
  }

  void enter(std::chrono::milliseconds timeout) override {
    if (timeout.count() == 0) {
      checkUringEnter(io_uring_submit_and_get_events(&ring_));
      return;
    }
    const auto whole = std::chrono::duration_cast<std::chrono::seconds>(timeout);
    __kernel_timespec limit{.tv_sec = whole.count(),
                            .tv_nsec = std::chrono::nanoseconds(timeout - whole).count()};
    io_uring_cqe* first = nullptr;
    checkUringEnter(io_uring_submit_and_wait_timeout(
        &ring_, &first, 1, timeout.count() < 0 ? nullptr : &limit, nullptr));
  }

  unsigned ready() override { return io_uring_cq_ready(&ring_); }

  bool next(Ring::Outcome& outcome) override {
    io_uring_cqe* cqe = nullptr;
    if (ready() == 0 || io_uring_peek_cqe(&ring_, &cqe) != 0) return false;
    outcome = {static_cast<Completion*>(io_uring_cqe_get_data(cqe)), cqe->res};
    io_uring_cqe_seen(&ring_, cqe);
    return true;
  }

  std::string missingFlags() const override {
    if ((ring_.flags & IORING_SETUP_DEFER_TASKRUN) != 0) return "";
    const bool cooperative = (ring_.flags & IORING_SETUP_COOP_TASKRUN) != 0;
    return cooperative ? "DEFER_TASKRUN" : "DEFER_TASKRUN and COOP_TASKRUN";
  }

 private:
  std::string whichOperationIsMissing() {
    const std::unique_ptr<io_uring_probe, void (*)(io_uring_probe*)> probe(
        io_uring_get_probe_ring(&ring_), io_uring_free_probe);
    // If only io_uring_register is refused, the features above vouch for the operations.
    if (!probe) return "";
    for (const int operation : kRingOperations)
      if (io_uring_opcode_supported(probe.get(), operation) == 0)
        return "the kernel's io_uring lacks operation " + std::to_string(operation);
    return "";
  }

  io_uring ring_{};
  bool open_ = false;
};

}  // namespace

std::unique_ptr<RingBackend> makeUringBackend(uint32_t entries, std::string& whyNot) {
  auto backend = std::make_unique<UringBackend>();
  whyNot = backend->open(entries);
  if (!whyNot.empty()) return nullptr;
  return backend;
}

std::string whyNoIoUring() {
  std::string whyNot;
  makeUringBackend(1, whyNot);
  return whyNot;
}

}  // namespace trainfs
