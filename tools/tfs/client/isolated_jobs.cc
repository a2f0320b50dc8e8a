#include "tfs/client/isolated_jobs.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <nlohmann/json.hpp>
#include <optional>

#include "admin/output/json_text.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::tfs {
namespace {

using Clock = std::chrono::steady_clock;

constexpr size_t kJobsAtOnce = 8;
constexpr size_t kMessageBytesMax = 32768;
constexpr std::chrono::seconds kFirstMessageTimeout{60};

struct RunningJob {
  size_t index = 0;
  pid_t pid = 0;
  Descriptor socket;
  Clock::time_point deadline;
};

void sendMessage(int socket, const nlohmann::json& message) {
  const std::string text = jsonLine(message);
  send(socket, text.data(), text.size(), MSG_NOSIGNAL);
}

// A child that hangs must not keep a pipe or a lock of the caller open.
void keepOnly(int socket) {
  const int null = open("/dev/null", O_RDWR);
  for (int number = 0; number < 3; ++number)
    if (number != socket) dup2(null, number);
  if (socket > 3) close_range(3, socket - 1, 0);
  close_range(std::max(socket + 1, 3), ~0U, 0);
}

[[noreturn]] void runChild(const IsolatedJob& job, int socket, pid_t parent) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != parent) _exit(1);
  keepOnly(socket);
  try {
    sendMessage(socket, {{"result", job(JobLimit(socket))}});
  } catch (const std::exception&) {
    _exit(1);
  }
  _exit(0);
}

std::optional<RunningJob> startIsolatedJob(const IsolatedJob& job, size_t index) {
  std::array<int, 2> sockets{};
  if (socketpair(AF_UNIX, SOCK_SEQPACKET, 0, sockets.data()) != 0) return std::nullopt;
  Descriptor ours(sockets[0]);
  const Descriptor theirs(sockets[1]);
  const pid_t parent = getpid(), pid = fork();
  if (pid == 0) runChild(job, *theirs, parent);
  if (pid < 0) return std::nullopt;
  return RunningJob{index, pid, std::move(ours), Clock::now() + kFirstMessageTimeout};
}

// Reads what the job has sent. Returns true if `result` is final.
bool isOver(RunningJob& job, nlohmann::json& result, const nlohmann::json& resultIfLost) {
  std::string text(kMessageBytesMax, '\0');
  for (ssize_t length = 0;
       (length = recv(*job.socket, text.data(), text.size(), MSG_DONTWAIT)) >= 0;) {
    const auto message = nlohmann::json::parse(text.substr(0, length), nullptr, false);
    result = message.is_object() ? message.at("result") : resultIfLost;
    if (!message.contains("milliseconds")) return waitpid(job.pid, nullptr, 0), true;
    job.deadline = Clock::now() + std::chrono::milliseconds(message["milliseconds"].get<int64_t>());
  }
  if (Clock::now() < job.deadline) return false;
  kill(job.pid, SIGKILL);
  return true;
}

void waitForAny(const std::vector<RunningJob>& running) {
  std::vector<pollfd> sockets;
  for (const auto& job : running) sockets.push_back({*job.socket, POLLIN, 0});
  const auto first = std::ranges::min_element(running, {}, &RunningJob::deadline)->deadline;
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(first - Clock::now());
  poll(sockets.data(), sockets.size(), static_cast<int>(std::max<int64_t>(left.count(), 0)));
}

}  // namespace

void JobLimit::set(std::chrono::milliseconds time, const nlohmann::json& resultIfLate) const {
  sendMessage(socket_, {{"milliseconds", time.count()}, {"result", resultIfLate}});
}

std::vector<nlohmann::json> runIsolated(const std::vector<IsolatedJob>& jobs,
                                        const nlohmann::json& resultIfLost) {
  std::vector<nlohmann::json> results(jobs.size(), resultIfLost);
  std::vector<RunningJob> running;
  for (size_t next = 0;;) {
    for (; next < jobs.size() && running.size() < kJobsAtOnce; ++next)
      if (auto job = startIsolatedJob(jobs[next], next)) running.push_back(std::move(*job));
    if (running.empty()) return results;
    waitForAny(running);
    for (auto job = running.begin(); job != running.end();)
      job = isOver(*job, results[job->index], resultIfLost) ? running.erase(job) : job + 1;
  }
}

}  // namespace trainfs::tfs
