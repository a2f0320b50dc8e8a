// Finds out what one request of a restricted key may reach. The rules are ordinary functions over
// the store and the caches, so that a request is usually decided in the turn of the event loop in
// which it arrives. If a fact is missing, the verdict is undecided: the caller calls wait() and
// runs the rule again. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/function.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "mds/server/access/access_service.h"
#include "mds/server/access/caller.h"
#include "mds/server/access/principal.h"

namespace trainfs::mds {

class Inquiry {
 public:
  Inquiry(AccessService& service, Principal& principal);

  // Runs a rule on one snapshot. A refusal never rests on what another MDT said before the inquiry
  // began: the rule then runs again without it.
  Verdict decide(kj::FunctionParam<Verdict()> rule);
  // After undecided verdicts. Throws OVERLOADED if the facts do not arrive in time, and
  // DISCONNECTED if the session has ended or has a newer connection.
  kj::Promise<void> wait();
  // For a caller that cannot wait: fetches the missing facts for later inquiries.
  void prefetch();

  // ---- for rules ----

  const View& view() const { return *view_; }
  Principal& principal() { return principal_; }
  AccessService& service() { return service_; }
  bool isHere(InodeId inode) const;

  // ESTALE: it does not exist. The inode may be on any MDT.
  Verdict find(InodeId inode, InodeFacts& facts);
  // The same, but ESTALE unless this MDT has the inode or names of it.
  Verdict findHere(InodeId inode, InodeFacts& facts);
  // A name that another MDT has. `entry` is empty if it does not exist.
  Verdict findRemoteName(InodeId directory, const std::string& name,
                         std::optional<EntryRecord>& entry);
  bool isReservedForSession(InodeId inode) const;

  // The directory is inside the key's, and it and those above it are searchable.
  Verdict enter(InodeId directory);
  // It is the key's directory, or has a name in a directory that the key can enter.
  Verdict reachByName(const InodeFacts& inode);
  // An inode of this MDT that is reachable by name, or that the session has open.
  Verdict reach(InodeId inode, InodeFacts& facts);
  // For the entries of a directory on any MDT. `wanted` are permission bits.
  Verdict useDirectory(InodeId directory, const Caller& caller, uint8_t wanted, InodeFacts& facts);
  // The same, but kNameIsElsewhere in place of ESTALE if the directory is another MDT's.
  Verdict useDirectoryHere(InodeId directory, const Caller& caller, uint8_t wanted,
                           InodeFacts& facts);
  // For the data of an inode of this MDT. `wanted` are grant bits, of which one must be allowed.
  Verdict useData(InodeId inode, const Caller& caller, uint8_t wanted, InodeFacts& facts);
  // The grant bits that the key gets for a file now, given that it can reach it by name.
  uint8_t grantableByMode(const InodeFacts& file) const;
  // The grant bits for any inode. They are those of its open descriptors if the verdict is not
  // "allowed".
  Verdict grantable(InodeId inode, uint8_t& access);

 private:
  // Directories that one round may read. A path or a list of hard links that takes more is ESTALE.
  static constexpr size_t kStepsMax = 64 * 1024;
  static constexpr size_t kRoundsMax = 4096, kFetchesPerRoundMax = 64;

  Verdict findLocal(InodeId inode, InodeFacts& facts);
  Verdict findRemote(InodeId inode, InodeFacts& facts);
  // As reachByName(), but an open inode that has no name left is reachable too.
  Verdict reachByNameOrOrphan(const InodeFacts& inode);
  Verdict checkDirectory(const InodeFacts& directory, const Caller& caller, uint8_t wanted);
  kj::Promise<void> gather();

  AccessService& service_;
  Principal& principal_;
  const kj::TimePoint oldestValid_;
  const uint64_t serialAtStart_, attachment_;
  size_t steps_ = 0, rounds_ = 0;

  // Of the rule that is running.
  std::unique_ptr<View> view_;
  bool acceptsOldFacts_ = true, usedOldFacts_ = false;
  kj::TimePoint oldestUsed_;
  InodeId sawUncertain_;

  // What wait() has to get.
  std::set<InodeId> wantedInodes_;
  std::optional<std::pair<InodeId, std::string>> wantedName_;
  InodeId awaitedTransaction_, awaitedHold_;  // an inode, and a directory

  std::optional<Result<SeenName>> remoteName_;  // a request needs at most one
};

// With its ACL. `attributes` are those of an inode of this MDT.
InodeFacts localFacts(const View& view, const Attributes& attributes, InodeId parent);

}  // namespace trainfs::mds
