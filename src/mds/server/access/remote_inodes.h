// A cache of what other MDTs have said about their inodes, mostly the directories above local ones.
// All sessions share it. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>

#include "mds/base/condition.h"
#include "mds/coordination/multi_mdt/peer_mdt_interface.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/server/access/caller.h"

namespace trainfs::mds {

class RemoteInodes {
 public:
  using Peers = std::function<PeerMdt&(uint16_t mdt)>;
  static constexpr size_t kInodesMax = 32 * 1024;    // then it starts over
  static constexpr size_t kFetchesPerMdtMax = 1024;  // further ones fail with OVERLOADED

  struct Entry {
    std::optional<InodeFacts> facts;  // none: the inode does not exist
    kj::TimePoint askedAt;
    uint64_t serial;  // of the fetch
  };

  RemoteInodes(const PolicyParts& parts, Peers peers) : parts_(parts), peers_(std::move(peers)) {}

  const Entry* find(InodeId inode) const;
  // Fetches that begin from now on have a greater serial.
  uint64_t lastSerial() const { return lastSerial_; }
  // Starts a fetch, unless one is in flight, and resolves when it is over. Dropping the promise
  // does not cancel the fetch.
  kj::Promise<void> fetch(InodeId inode);

  // Asks whichever MDT has the name. Not cached. Throws OVERLOADED if it is being changed for long.
  kj::Promise<Result<SeenName>> fetchName(InodeId directory, std::string name);

 private:
  struct Fetch {
    bool isOver = false;
    bool succeeded = false;
    Condition ended;
  };

  kj::Promise<void> run(InodeId inode, std::shared_ptr<Fetch> fetch);
  kj::Promise<Entry> ask(InodeId inode);
  kj::Promise<void> pauseUntilRetry(kj::TimePoint firstTry);

  PolicyParts parts_;
  Peers peers_;
  std::unordered_map<InodeId, Entry> entries_;
  std::unordered_map<uint16_t, std::unordered_map<InodeId, std::shared_ptr<Fetch>>> fetches_;
  uint64_t lastSerial_ = 0;
};

}  // namespace trainfs::mds
