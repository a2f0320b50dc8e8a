// What /proc tells about the progress of a thread that has sent a FUSE request. It reads only files
// that take no lock which such a thread could hold while it waits for this client.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace trainfs::client {

struct ThreadProgress {
  enum class State {
    kUnknown,  // /proc could not be read
    kGone,
    kRunnable,
    kUninterruptible,
    kAsleep,  // interruptibly, or stopped
  };
  State state = State::kUnknown;
  std::chrono::nanoseconds cpuTime{0};
};

ThreadProgress progressOf(int thread);
// True if it sleeps until a FUSE request is answered, which this client may not have read yet.
bool waitsForFuseReply(int thread);
// The bits of its effective capabilities. Nothing for a thread outside the client's PID namespace.
std::optional<uint64_t> capabilitiesOf(int thread);
// Its RLIMIT_FSIZE in bytes. Nothing likewise.
std::optional<uint64_t> fileSizeLimitOf(int thread);

// The ID of its process, or 0.
int processOf(int thread);
// The processes in the client's PID namespace.
std::vector<int> listProcesses();

// Why a thread closes a descriptor. Only after kCall does a program see the result.
enum class CloseCause : uint8_t { kCall, kExec, kExit };
CloseCause closeCauseOf(int thread);

// Follows one thread that a reply has woken. Applying the reply takes little CPU time, so the
// thread has done so once it sleeps again or has run for longer than that.
class ReplyWatch {
 public:
  bool isApplying(const ThreadProgress& progress) {
    constexpr std::chrono::milliseconds kCpuTimeMax{2};
    if (progress.state != ThreadProgress::State::kRunnable) return false;
    if (!firstCpuTime_) firstCpuTime_ = progress.cpuTime;
    return progress.cpuTime - *firstCpuTime_ < kCpuTimeMax;
  }

 private:
  std::optional<std::chrono::nanoseconds> firstCpuTime_;
};

// Returns why progressOf() cannot be trusted in this process, or an empty string.
std::string whyNoThreadProgress();

}  // namespace trainfs::client
