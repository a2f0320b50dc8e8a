// What users, groups and projects use on other MDTs, so that a limit is one for the whole file
// system, give or take what is used in the seconds between two looks. MDT0 says what the limits
// are; where there are none, nobody is asked what is used. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <map>

#include "mds/cluster/services/mdt_table.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/coordination/multi_mdt/participant.h"
#include "mds/state/accounting/quota.h"

namespace trainfs::mds {

class QuotaExchange {
 public:
  struct Services {
    Store& store;
    OwnCommands& commands;
    MdtTable& mdts;
    kj::Timer& timer;
  };
  QuotaExchange(const Services& services, Participant::Peers peers);

  kj::Promise<void> run();  // as long as the server does

 private:
  kj::Promise<void> look();
  // Takes over what MDT0 has.
  kj::Promise<void> followLimits();
  // Whether it has answered.
  kj::Promise<bool> ask(uint16_t mdt);
  kj::Promise<void> count(const Quotas& limited);
  UsedElsewhere usedElsewhere(const QuotaOwner& owner) const;
  Quotas limitedHere() const;

  Services services_;
  const Participant::Peers peers_;
  const uint16_t mdt_;
  std::map<uint16_t, Quotas> told_;  // last; stays true enough while one is away
};

}  // namespace trainfs::mds
