// What can be set about a running MDS: terms and limits. Defaults are those of the man page.
#pragma once

#include <kj/async.h>
#include <kj/time.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "mds/base/system.h"
#include "trainfs/base/space.h"
#include "trainfs/protocol/connection_stats.h"
#include "trainfs/types.h"

namespace trainfs::auth {
class Keyring;
}

namespace trainfs::mds {

class IdentityKeeper;

// An inode takes about this much of the store.
inline constexpr uint64_t kBytesPerInode = 1024;

struct ServerOptions {
  // A client may rely on its caches this long after its last renewal, an OST on its session
  // answers.
  kj::Duration clientTerm = 10 * kj::SECONDS;
  kj::Duration ostTerm = 10 * kj::SECONDS;
  // A client that has not renewed for this long is evicted even if nobody wants what it holds.
  kj::Duration silenceMax = 60 * kj::SECONDS;
  // How long a question about a file waits for an OST that is away before the client is told to ask
  // again.
  kj::Duration patience = 20 * kj::SECONDS;
  // Between attempts to reach an OST, and between looks at the terms.
  kj::Duration retryDelay = 500 * kj::MILLISECONDS;
  kj::Duration tick = 500 * kj::MILLISECONDS;

  // A contended directory is delegated again when no client has disturbed another for this long.
  kj::Duration contentionQuiet = 2 * kj::SECONDS;
  // Delegations plus delegated directories; each takes about 120 bytes.
  size_t delegationsMax = 8'000'000;
  // See LeaseClock. Empty: all time counts against clients, as tests with a manual clock need.
  std::function<kj::Promise<void>()> pollInput;

  // See Readers::Options. Without threads the event loop does all reads, as simulations need.
  size_t readerThreads = 0;
  std::function<kj::TimePoint()> lastPoll;

  // A user of the changelog that has more records to clear, or has cleared none of what is there
  // for so long, is deregistered.
  uint64_t changelogRecordsMax = 10'000'000;
  kj::Duration changelogIdleMax = 30 * kj::DAYS;
  kj::Duration changelogPause = 60 * kj::SECONDS;  // between looks at them

  // A connection is closed when its first message, or any further one, is not there in this time.
  kj::Duration greetingMax = 10 * kj::SECONDS;
  kj::Duration idleMax = 60 * kj::SECONDS;  // clientTerm if that is longer

  // A new client is refused while this many connections have a session or an OST lease. Servers and
  // tools can open `connectionsReserved` more. trainfs-mds derives both from its descriptor limit.
  uint32_t connectionsMax = 1024;
  uint32_t connectionsReserved = 0;
  uint32_t sessionsMax = 65536;

  std::function<Time()> wallClock = systemTime;  // may go back, or jump
  std::function<uint64_t()> random = systemRandom;

  std::vector<std::string> mgsNodes;  // servers of MDT0; of other MDTs only
  // Null: the Server makes one that saves nothing.
  std::shared_ptr<IdentityKeeper> identity;
  // Null: the Server makes one without a key.
  std::shared_ptr<auth::Keyring> keyring;
  std::string targetUuid, address;    // shown by status
  // Of the MDT; freeFiles: about, and MdtTable::own() has the files.
  std::function<Space()> space = [] { return Space{}; };
  // The `host` lines of its disk, for `tfs doctor`.
  std::function<std::string()> disk = [] { return std::string(); };
  // Reported by status. The Server sets it.
  std::function<ConnectionStats()> connections = [] { return ConnectionStats{}; };
};

}  // namespace trainfs::mds
