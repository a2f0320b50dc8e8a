// Decides which removals the trash keeps. When it does not know, it keeps them. See
// docs/design/trash.md. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "mds/base/condition.h"
#include "mds/coordination/multi_mdt/trash_peer.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/state/model/command.h"

namespace trainfs::mds {

class TrashPolicy {
 public:
  TrashPolicy(const PolicyParts& parts, TrashPeers peers);

  // How long the trash keeps an entry. 0: it is off.
  uint64_t keepSeconds() const;
  // While the store is short of space, all removals bypass the trash, so that they free some.
  void setStoreShort(bool isShort);

  // If another MDT has a directory above, these may return a wait for its answer, of at most a
  // second. Call them before decide().
  std::optional<kj::Promise<void>> prepare(const Operation& op);
  std::optional<kj::Promise<void>> prepare(std::span<const BatchedChange> changes);
  std::optional<kj::Promise<void>> prepare(InodeId directory);
  // For a command that goes into the log now. `removal` is the client's number, or 0.
  Trashing decide(const Operation& op, SessionId session, uint64_t removal);

  // For another MDT: see TrashPeer.
  kj::Promise<bool> bypasses(InodeId directory, uint64_t hash);

 private:
  using Entry = std::pair<InodeId, uint64_t>;  // a directory, and the hash of a name in it or 0
  struct Climb {
    bool bypasses = false;
    std::optional<Entry> above = {};  // where another MDT goes on
  };
  struct Answer {
    std::optional<bool> bypasses;
    bool hasFailed = false;
    kj::TimePoint askedAt = kj::origin<kj::TimePoint>();
    std::optional<kj::TimePoint> askingSince;
  };
  struct Unnumbered {
    uint64_t removal = 0;
    kj::TimePoint last = kj::origin<kj::TimePoint>();
  };

  Climb climb(Entry entry) const;
  bool keepsBelow(InodeId directory);
  // True: the caller should wait for the answer.
  bool refresh(const Entry& entry);
  kj::Promise<void> ask(Entry entry);
  kj::Promise<void> awaitAnswers(std::vector<Entry> entries);
  std::optional<kj::Promise<void>> prepareAll(std::span<const InodeId> directories);
  uint64_t numberFor(SessionId session);

  PolicyParts parts_;
  const TrashPeers peers_;
  const uint16_t mdt_;
  bool isStoreShort_ = false;
  std::map<Entry, Answer> answers_;
  Condition answered_;
  std::map<SessionId, Unnumbered> unnumbered_;  // the sessions that send no numbers
};

}  // namespace trainfs::mds
