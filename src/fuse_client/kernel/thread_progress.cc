#include "fuse_client/kernel/thread_progress.h"

#include <fcntl.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstdint>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string_view>
#include <system_error>

#include "trainfs/base/descriptor.h"
#include "trainfs/result.h"

namespace trainfs::client {

namespace {

// The first lines of a file in /proc/THREAD.
Result<std::string> startOfProcFile(int thread, const char* file) {
  const std::string path = "/proc/" + std::to_string(thread) + "/" + file;
  const Descriptor descriptor(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!descriptor) return Errno(errno);
  std::array<char, 256> text{};
  const ssize_t bytes = ::read(*descriptor, text.data(), text.size());
  if (bytes < 0) return Errno(errno);
  return std::string(text.data(), bytes);
}

ThreadProgress::State stateOfLetter(char letter) {
  using enum ThreadProgress::State;
  if (letter == 'R') return kRunnable;
  if (letter == 'Z' || letter == 'X') return kGone;
  if (letter == 'S' || letter == 'T' || letter == 't') return kAsleep;
  return kUninterruptible;
}

}  // namespace

ThreadProgress progressOf(int thread) {
  // The kernel escapes line breaks in the thread's name, which comes first.
  constexpr std::string_view kLabel = "\nState:\t";
  const auto status = startOfProcFile(thread, "status");
  if (status.errnoOrZero() == ENOENT || status.errnoOrZero() == ESRCH)
    return {.state = ThreadProgress::State::kGone};
  const auto schedule = startOfProcFile(thread, "schedstat");
  if (!status || !schedule) return {};
  const size_t label = status->find(kLabel);
  if (label == std::string::npos || label + kLabel.size() >= status->size()) return {};
  int64_t nanoseconds = 0;
  std::from_chars(schedule->data(), schedule->data() + schedule->size(), nanoseconds);
  return {stateOfLetter((*status)[label + kLabel.size()]), std::chrono::nanoseconds(nanoseconds)};
}

bool waitsForFuseReply(int thread) {
  // The compiler may have inlined that function into its caller.
  const auto function = startOfProcFile(thread, "wchan");
  return function && (function->starts_with("request_wait_answer") ||
                      function->find("fuse_") != std::string::npos);
}

std::optional<uint64_t> capabilitiesOf(int thread) {
  constexpr std::string_view kField = "CapEff:";
  std::ifstream status("/proc/" + std::to_string(thread) + "/status");
  for (std::string line; std::getline(status, line);)
    if (line.starts_with(kField)) return std::strtoull(line.c_str() + kField.size(), nullptr, 16);
  return std::nullopt;
}

std::optional<uint64_t> fileSizeLimitOf(int thread) {
  constexpr std::string_view kLabel = "\nMax file size";
  const auto limits = startOfProcFile(thread, "limits");
  const size_t label = limits ? limits->find(kLabel) : std::string::npos;
  if (label == std::string::npos) return std::nullopt;
  std::string soft, hard;
  std::istringstream(limits->substr(label + kLabel.size())) >> soft >> hard;
  uint64_t bytes = UINT64_MAX;
  const bool isNumber =
      std::from_chars(soft.data(), soft.data() + soft.size(), bytes).ec == std::errc();
  if (hard.empty() || (!isNumber && soft != "unlimited")) return std::nullopt;
  return bytes;
}

// Signal 0 tests a guess, which is much faster than reading /proc.
int processOf(int thread) {
  constexpr std::string_view kLabel = "\nTgid:\t";
  static std::array<std::atomic<int>, 1024> guesses;
  if (thread <= 0) return 0;
  auto& guess = guesses.at(thread % guesses.size());
  for (const int process : {thread, guess.load()})
    if (process != 0 && (tgkill(process, thread, 0) == 0 || errno == EPERM)) return process;
  const auto status = startOfProcFile(thread, "status");
  const size_t label = status ? status->find(kLabel) : std::string::npos;
  if (label == std::string::npos) return 0;
  int process = 0;
  std::from_chars(status->data() + label + kLabel.size(), status->data() + status->size(), process);
  return guess = process;
}

std::vector<int> listProcesses() {
  std::vector<int> processes;
  std::error_code error;
  for (std::filesystem::directory_iterator at("/proc", error), end; !error && at != end;
       at.increment(error)) {
    const std::string name = at->path().filename();
    int process = 0;
    std::from_chars(name.data(), name.data() + name.size(), process);
    if (process != 0) processes.push_back(process);
  }
  return processes;
}

// At an exit the address space has gone already. At an exec, older kernels have an empty new one,
// and hold a lock for which reading `syscall` would wait. Linux 7.3 flushes before both.
CloseCause closeCauseOf(int thread) {
  const auto text = startOfProcFile(thread, "statm");
  std::istringstream fields(text ? *text : "");
  uint64_t pages = 0, resident = 0, shared = 0, code = 0;
  if (!(fields >> pages >> resident >> shared >> code)) return CloseCause::kCall;
  if (code == 0) return pages == 0 ? CloseCause::kExit : CloseCause::kExec;
  utsname kernel{};
  if (uname(&kernel) != 0 || strverscmp(kernel.release, "7.3") < 0) return CloseCause::kCall;
  const auto call = startOfProcFile(thread, "syscall");
  int number = -1;
  if (call) std::from_chars(call->data(), call->data() + call->size(), number);
  return number == SYS_execve || number == SYS_execveat ? CloseCause::kExec : CloseCause::kCall;
}

std::string whyNoThreadProgress() {
  std::error_code error;
  if (std::filesystem::read_symlink("/proc/self", error) != std::to_string(getpid()))
    return "/proc is not that of the client's PID namespace";
  if (!startOfProcFile(1, "status")) return "/proc hides the processes of other users";
  if (progressOf(getpid()).cpuTime.count() == 0)
    return "the kernel has no /proc/PID/schedstat (CONFIG_SCHED_INFO)";
  return {};
}

}  // namespace trainfs::client
