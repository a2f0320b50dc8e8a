// Between Cap'n Proto messages and what replicas say to each other. No I/O, no state.
#pragma once

#include "mds/replica/raft/replica.h"
#include "replica.capnp.h"

namespace trainfs::mds {

void encode(const Member& in, rpc::Member::Builder out);
void encode(const Members& in, capnp::List<rpc::Member>::Builder out);
Member decode(rpc::Member::Reader in);  // throws for a role of a newer protocol

void encode(const ReplicaLetter& in, rpc::Letter::Builder out);  // without who sent it
// Throws kj::Exception: an entry of a kind that this program does not know.
ReplicaLetter decode(rpc::Letter::Reader in, const Member& from);

}  // namespace trainfs::mds
