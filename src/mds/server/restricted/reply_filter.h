// Completes the replies to a restricted session: adds grants, and removes what its key may not see.
// Owned by the MDS event loop.
#pragma once

#include "mds.capnp.h"
#include "mds/server/access/inquiry.h"
#include "mds/server/access/session_rights.h"

namespace trainfs::mds {

class ReplyFilter {
 public:
  ReplyFilter(SessionRights& rights, Inquiry& inquiry) : rights_(rights), inquiry_(inquiry) {}

  // For any node. It gets no grant if that would have to wait; the client then asks for one.
  void complete(rpc::Node::Builder node);
  void complete(rpc::Reply::Builder reply);
  void completeRestore(InodeId file, rpc::Session::RestoreResults::Builder results);
  // For a node that was found in a directory that the key can search.
  void completeEntry(rpc::Node::Builder node);
  void completeEntries(capnp::List<rpc::Entry>::Builder entries, bool isSearchable);
  void hideXattrs(rpc::Session::ListxattrResults::Builder results);

 private:
  // Returns the grant bits.
  uint8_t grantEntry(const View& view, rpc::Node::Builder node);

  SessionRights& rights_;
  Inquiry& inquiry_;
};

}  // namespace trainfs::mds
