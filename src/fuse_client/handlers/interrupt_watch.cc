#include "fuse_client/handlers/interrupt_watch.h"
#include "fuse_client/kernel/thread_progress.h"

#include <signal.h>
#include <sys/wait.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <iterator>
#include <sstream>
#include <string>
#include <thread>
#include <utility>

namespace trainfs::client {

namespace {
constexpr std::chrono::milliseconds kLookEvery{200};
constexpr std::chrono::milliseconds kPause{5};  // however many interruptions there are
// Most are answered by then, and nothing is left behind whose fate is unknown.
constexpr std::chrono::milliseconds kAnsweredWithin{100};
// A read into the page cache counts as stalled after this time. Beyond this many, read-ahead fails.
constexpr std::chrono::seconds kStalledAfter{2};
constexpr size_t kStalledReadsMax = 64;

bool isStalledFill(const Request& request) {
  return request.fillsPages() && request.age() >= kStalledAfter;
}

// The signal is no longer pending while a killed thread closes its files. Field 52 is its exit code.
// A process that exits by itself ignores SIGKILL from then on, and never sees the result of a
// close. So it does not wait for an OST that is down. During an exec, `ps` waits for the close.
bool endsForExit(const Request& flush) {
  if (const CloseCause cause = closeCauseOf(flush.caller()); cause != CloseCause::kExit)
    return cause == CloseCause::kExec;
  constexpr int kExitCodeAfterName = 50;
  std::ifstream file("/proc/" + std::to_string(flush.caller()) + "/stat");
  const std::string text(std::istreambuf_iterator<char>(file), {});
  std::istringstream rest(text.substr(text.rfind(')') + 1));
  const std::vector<std::string> fields(std::istream_iterator<std::string>(rest), {});
  return fields.size() >= kExitCodeAfterName &&
         (WIFSIGNALED(std::atoi(fields[kExitCodeAfterName - 1].c_str())) || flush.needsDownOst());
}
}  // namespace

CallerState callerState(int thread) {
  CallerState state;
  char path[64];
  std::snprintf(path, sizeof path, "/proc/%d/status", thread);
  FILE* file = std::fopen(path, "re");
  if (file == nullptr) return state;  // gone: nobody waits there any more
  char line[256];
  while (!state.killed && std::fgets(line, sizeof line, file) != nullptr) {
    if (std::strncmp(line, "State:\t", 7) == 0) state.letter = line[7];
    if (std::strncmp(line, "SigPnd:", 7) == 0 || std::strncmp(line, "ShdPnd:", 7) == 0)
      state.killed = (std::strtoull(line + 7, nullptr, 16) >> (SIGKILL - 1)) & 1;
  }
  std::fclose(file);
  return state;
}

InterruptWatch::InterruptWatch(InFlight& inFlight) : inFlight_(inFlight) {
  timer_.stepWithin(kLookEvery);
}

void InterruptWatch::interrupted() {
  interrupted_ = true;
  timer_.stepWithin({});
}

void InterruptWatch::step() {
  const bool told = interrupted_.exchange(false);
  if (told) watched_ = inFlight_.all();
  const auto stalled = std::ranges::count_if(watched_, [](auto& weak) {
    auto request = weak.lock();
    return request && isStalledFill(*request);
  });
  const bool shedsReadAhead = std::cmp_greater(stalled, kStalledReadsMax);
  for (auto& weak : watched_)
    if (auto request = weak.lock()) look(*request, told, shedsReadAhead);
  watched_ = inFlight_.all();
  std::this_thread::sleep_for(kPause);
  timer_.stepWithin(kLookEvery);
}

// Waiting for its answer, a caller sleeps ('S') until a signal hits it, and from then on cannot be
// woken by another ('D'). In between it runs.
void InterruptWatch::look(Request& request, bool told, bool shedsReadAhead) {
  auto& seen = request.seen();
  if (told) seen.asleep = false;
  if (seen.asleep) return;  // the kernel would have told
  auto caller = callerState(request.caller());
  if (request.endsAtSignal() && !seen.signal) {
    seen.asleep = caller.letter == 'S';
    if (caller.letter == 'D' || caller.killed) {
      seen.signal = true;
      request.signal();
    }
  }
  if (request.age() < kAnsweredWithin) return;
  if (caller.killed || (request.isFlush() && endsForExit(request))) return request.giveUp();
  const bool unneeded =
      isStalledFill(request) && ((shedsReadAhead && request.readsAhead()) || caller.letter == 'Z' ||
                                 (kill(request.caller(), 0) != 0 && errno == ESRCH));
  if (unneeded || request.isOverdue()) request.timeOut();
}

}  // namespace trainfs::client
