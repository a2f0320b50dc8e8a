// The ways to the leaders of other MDTs (mdt_peer.capnp). A lost connection is made anew by the
// next question, which may reach another leader. Belongs to the MDS event loop.
#pragma once

#include <kj/async-io.h>

#include <map>
#include <memory>
#include <string>

#include "mds/cluster/services/mdt_table.h"
#include "mds/coordination/multi_mdt/peer_mdt_interface.h"
#include "mds/coordination/multi_mdt/totals_peer.h"
#include "mds/coordination/multi_mdt/trash_peer.h"
#include "mds/coordination/multi_mdt/trash_space_peer.h"

namespace trainfs::mds {

class MdtLinks {
 public:
  // Questions may take as long as clients take to give up their caches: `answerMax`.
  MdtLinks(const Network& network, MdtTable& mdts, std::string fsname, kj::Duration answerMax);
  ~MdtLinks() noexcept(false);

  PeerMdt& to(uint16_t mdt);
  TotalsPeer& totalsOf(uint16_t mdt);
  TrashPeer& trashOf(uint16_t mdt);
  TrashSpacePeer& trashSpaceOf(uint16_t mdt);
  // While the event loop runs: who still has this may let go of it later. Nobody asks any more.
  void disconnect();

 private:
  class Link;
  Link& linkTo(uint16_t mdt);

  const Network& network_;
  MdtTable& mdts_;
  const std::string fsname_;
  const kj::Duration answerMax_;
  std::map<uint16_t, std::unique_ptr<Link>> links_;
};

}  // namespace trainfs::mds
