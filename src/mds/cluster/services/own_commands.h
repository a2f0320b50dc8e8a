// Commands that the MDS gives by itself, or for a session without a slot: idempotent by nature, so
// a log that has no room is simply asked again. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <cstdint>
#include <functional>
#include <set>

#include "mds/base/condition.h"
#include "mds/base/options.h"
#include "mds/cluster/placement/choices.h"
#include "mds/replica/log/log.h"

namespace trainfs::mds {

inline constexpr size_t kOwnCommandsAtOnce = 256;

// How long what is to be run soon waits for others of its kind.
inline constexpr kj::Duration kSoon = 50 * kj::MILLISECONDS;

class OwnCommands {
 public:
  // `tasks` is outlived by all parts.
  OwnCommands(Log& log, Choices& choices, kj::Timer& timer, const ServerOptions& options,
              kj::TaskSet& tasks)
      : log_(log),
        choices_(choices),
        timer_(timer),
        retryDelay_(options.retryDelay),
        tasks_(tasks) {}

  kj::Promise<Outcome> run(Operation op, SessionId session = kMdsItself);
  // For a command that depends on what precedes it in the log: `build` runs at each attempt.
  kj::Promise<Outcome> runBuilt(std::function<Operation()> build, SessionId session = kMdsItself);
  // All of them, kOwnCommandsAtOnce at a time. The outcomes do not matter.
  kj::Promise<void> runAll(std::vector<Operation> ops, SessionId session = kMdsItself);
  // Logs a command that changes nothing. After it, the store has all that was in the log before.
  kj::Promise<Outcome> barrier() { return run(ReapedOp{kNoInode, 0}); }

  // For what may as well be lost, with this server or because the log has no room. Comes before
  // what is run after it here; before what others put into the log after runWhatWaits().
  void runSoon(Operation op, SessionId session);
  void runWhatWaits();
  // Resolves when the commands given to runSoon() so far have finished. Later ones do not delay it.
  kj::Promise<void> settled();
  // For the commands of run() that remove names, as those of buckets do.
  using DecideTrashing = std::function<Trashing(const Command&)>;
  void decideTrashingBy(DecideTrashing decide) { decideTrashing_ = std::move(decide); }
  // Runs as long as the server does.
  kj::Promise<void> runInTime();

 private:
  Log& log_;
  Choices& choices_;
  kj::Timer& timer_;
  const kj::Duration retryDelay_;
  kj::TaskSet& tasks_;
  DecideTrashing decideTrashing_;
  std::vector<Command> soon_;
  uint64_t appended_ = 0;          // how many of those were given to the log
  std::set<uint64_t> unfinished_;  // their numbers
  Condition added_, settled_;
};

}  // namespace trainfs::mds
