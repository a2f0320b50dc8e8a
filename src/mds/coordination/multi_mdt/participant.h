// The part that this MDT has in changes that another one leads, or that it leads itself: it says
// how things are, promises what it is asked for, and does it when that is decided. A promise is in
// the store, so whoever leads this MDT next keeps it. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <functional>
#include <map>
#include <memory>
#include <utility>

#include "mds/cluster/placement/choices.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/reaper.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/coordination/multi_mdt/peer_mdt_interface.h"
#include "mds/coordination/multi_mdt/promised_inodes.h"
#include "mds/coordination/sessions/names_in_flight.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/state/txn/parts.h"

namespace trainfs::mds {

// Clients that hold an inode which loses a name; see UnlinkOp.
Holders holdersOf(const Parts& parts, const SessionTable& sessions);

// Has clients forget what the parts change, before it is decided: so nobody has to be waited for
// afterwards. The parts stay until then.
kj::Promise<void> haveForgotten(const Parts& parts, LeaseService::Claim& claim,
                                LeaseService& leases, Store& store);

class Participant final : public PeerMdt {
 public:
  // The MDT of that index, this one included. Asked when there is something to ask.
  using Peers = std::function<PeerMdt&(uint16_t mdt)>;
  struct Services {
    Store& store;
    Choices& choices;
    OwnCommands& commands;
    SessionTable& sessions;
    LeaseService& leases;
    NamesInFlight& names;
    PromisedInodes& promised;
    Reaper& reaper;
    kj::Timer& timer;
  };
  // What the changes that this MDT leads have come to.
  using FateOf = std::function<Fate(TransactionId transaction, uint16_t mdt)>;
  Participant(const Services& services, Peers peers, FateOf fateOf);
  // A file that comes back from the trash may need its size recovered.
  void afterRevivals(std::function<void()> call) { afterRevivals_ = std::move(call); }

  kj::Promise<Result<SeenName>> seeName(InodeId directory, std::string name) override;
  kj::Promise<Result<SeenInode>> seeInode(InodeId inode) override;
  kj::Promise<Result<SeenNames>> seeNames(InodeId directory, uint64_t first, uint64_t end) override;
  kj::Promise<Result<Ascent>> ascend(InodeId directory, InodeId wanted) override;
  kj::Promise<Result<Way>> path(NamePlace at, InodeId root) override;
  kj::Promise<InodeId> newInode() override { return services_.choices.newInode(); }
  kj::Promise<std::vector<NamedInode>> unknownOf(std::vector<NamedInode> names) override;
  kj::Promise<Status> checkRename(InodeId directory, SessionId by, std::string clientName) override;
  kj::Promise<Status> prepare(TransactionId transaction, Parts parts) override;
  kj::Promise<void> settle(TransactionId transaction, bool decided) override;
  kj::Promise<Fate> fate(TransactionId transaction, uint16_t mdt) override {
    return fateOf_(transaction, mdt);
  }
  kj::Promise<Quotas> limitedQuotas(QuotaOwner first) override;

  const Peers& peers() const { return peers_; }

  // The way to an entry of any MDT.
  kj::Promise<Result<Way>> pathFrom(const Way::Above& above, InodeId root) {
    return peers_(above.mdt).path(above.at, root);
  }

  // What an MDT says to these names; see PeerMdt.
  kj::Promise<std::vector<NamedInode>> unknownNames(uint16_t mdt, std::vector<NamedInode> names) {
    return peers_(mdt).unknownOf(std::move(names));
  }
  // This MDT has the inode or the name, and that says so.
  bool knows(const NamedInode& name) const;

  // It has been promised to change, and may have changed elsewhere.
  bool isUncertain(InodeId inode) const;
  // Who reads a name or an inode waits while it is not certain what it is.
  kj::Promise<void> certain(InodeId inode);

  // Asks what has become of promises of which nobody has said anything for a while. Runs as long as
  // the server does.
  kj::Promise<void> run();

 private:
  // From the moment at which it is asked for. Nobody gets to keep what it changes.
  struct Promise {
    Promise(LeaseService& leases, NamesInFlight& names)
        : claim(leases, kMdsItself), names(names.hold()) {}
    Parts parts;
    LeaseService::Claim claim;
    NamesInFlight::Hold names;
    PromisedInodes::Hold inodes;
    bool made = false;  // in the store
    kj::TimePoint since = kj::origin<kj::TimePoint>();
  };
  std::shared_ptr<Promise> enter(TransactionId transaction, Parts parts);
  void leave(TransactionId transaction);
  kj::Promise<std::vector<NewInodePart>> copies(const Parts& parts);
  kj::Promise<Status> promise(TransactionId transaction, Promise& promise);

  Services services_;
  const uint16_t mdt_;
  const Peers peers_;
  const FateOf fateOf_;
  std::map<TransactionId, std::shared_ptr<Promise>> promises_;
  Condition changed_;
  // By directory and client. The next attempt of a rename does not wait for later holds.
  struct WaitingRename {
    uint64_t newestHold;
    kj::TimePoint until;
  };
  std::map<std::pair<InodeId, std::string>, WaitingRename> waitingRenames_;
  std::function<void()> afterRevivals_ = [] {};
};

// Of which name, its MDT says; of which MDT, that of the directory.
kj::Promise<Result<SeenName>> findName(const Participant::Peers& peers, InodeId directory,
                                       std::string name);

}  // namespace trainfs::mds
