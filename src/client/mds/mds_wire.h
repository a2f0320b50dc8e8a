// Between the generated Cap'n Proto types of the MDS wire and the client's plain values.
// Pure. A record that cannot be what it claims, or a list longer than it can be, is a broken peer:
// kj::Exception.
#pragma once

#include <map>
#include <vector>

#include "client/mds/mds_client.h"
#include "mds.capnp.h"
#include "protocol/lock_wire.h"
#include "protocol/operation_wire.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::client {

std::string toString(capnp::Text::Reader text);
std::string toString(capnp::Data::Reader data);
std::shared_ptr<const Layout> sharedLayout(std::string record);  // null: it is corrupt
using wire::decodeTime;
Node decodeNode(rpc::Node::Reader reader);
// Of an answer without an error, or with ENOENT.
LookedUp decodeLookedUp(rpc::Session::LookupResults::Reader reader, InodeId directory);
std::vector<Recall> decodeRecalls(capnp::List<rpc::Recall>::Reader reader);
NamesPage decodeNames(rpc::Session::NamesResults::Reader reader);
// `entriesMax`: how many were asked for.
DirPage decodePage(rpc::Session::ReaddirResults::Reader reader, uint32_t entriesMax);
std::vector<std::string> decodeXattrNames(capnp::List<capnp::Text>::Reader names);
ClusterMap decodeMap(uint16_t mdt, rpc::ClusterMap::Reader reader);
std::vector<InodeId> decodeInodes(capnp::List<uint64_t>::Reader inodes);
FsStats decodeStats(rpc::FsStats::Reader reader);
Outcome decodeOutcome(rpc::Reply::Reader reader);

void encodeIdentity(const Identity& identity, rpc::Identity::Builder builder);
void encodeLocks(const std::vector<FileLock>& locks, capnp::List<rpc::FileLock>::Builder builder);
FileLock requireLock(rpc::FileLock::Reader reader);
void encodeOpens(const std::vector<OpenFile>& opens, capnp::List<rpc::OpenFile>::Builder builder,
                 const GrantTable* grants = nullptr);
void encodeUnanswered(const std::map<uint16_t, uint64_t>& sequences,  // by slot
                      capnp::List<rpc::Unanswered>::Builder builder);

}  // namespace trainfs::client
