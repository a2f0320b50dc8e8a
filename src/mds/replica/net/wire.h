// Between Cap'n Proto messages and the plain structs inside: generated types stop here and in the
// *_rpc files. No I/O, no state.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "mds.capnp.h"
#include "mds/state/accounting/changelog.h"
#include "mds/state/model/command.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/txn/peer_mdt.h"
#include "protocol/lock_wire.h"
#include "protocol/operation_wire.h"
#include "trainfs/base/space.h"
#include "trainfs/protocol/cluster_map.h"
#include "trainfs/protocol/connection_stats.h"
#include "trainfs/protocol/recall.h"
#include "trainfs/result.h"

namespace trainfs::mds {

// Limits of a request beyond those of the name space (types.h): more is refused before it is
// copied.
inline constexpr size_t kTextBytesMax = 1024;  // names of clients and hosts, uuids
inline constexpr size_t kGroupsMax = 65536;    // NGROUPS_MAX, <linux/limits.h>

struct OpenedFile {
  InodeId inode;
  bool writing = false;
  bool executing = false;
  uint64_t grant = 0;  // see OpenFile in mds.capnp
};

// A request of a client to change something, as it came: what the leader has to choose is not in it
// yet.
struct ChangeRequest {
  uint16_t slot = 0;
  uint64_t sequence = 0;
  Identity identity;
  Operation op;
  uint64_t removal = 0;     // see Identity in mds.capnp
  uint64_t attachment = 0;  // of the session, over which it came
  std::chrono::steady_clock::time_point received = std::chrono::steady_clock::now();

  // These fields of the operation, or their defaults if it has none.
  uint16_t mdt() const;
  InodeId meant() const;
  const std::vector<InodeId>& keepOpen() const;
};

// Errors: what is too long for its purpose. Throws for a union member of a newer protocol.
Status decode(rpc::Operation::Reader in, ChangeRequest& out);
Identity decode(rpc::Identity::Reader in);
std::vector<OpenedFile> decodeOpens(capnp::List<rpc::OpenFile>::Reader in);
std::vector<std::pair<uint16_t, uint64_t>> decodeUnanswered(
    capnp::List<rpc::Unanswered>::Reader in);  // slots and sequences
Result<std::vector<FileLock>> decodeLocks(capnp::List<rpc::FileLock>::Reader in);

void encode(const Node& in, rpc::Node::Builder out);
void encode(const DirPage& in, capnp::List<rpc::Entry>::Builder out);
void encode(const NamesPage& in, rpc::Session::NamesResults::Builder out);
void encode(const ChangeRecord& in, rpc::Change::Builder out);
void encode(const Quota& in, rpc::Quota::Builder out);
// An MDT or OST, as `tfs mdts`, `tfs osts` and `tfs df` show it.
struct TargetStatus {
  uint32_t index = 0;
  std::string uuid, address;
  Space space;
  bool active = true;
  ConnectionStats connections;  // of its server
};
void encode(const TargetStatus& in, rpc::TargetStatus::Builder out);
void encode(const std::vector<MdtAddress>& in, capnp::List<rpc::Mdt>::Builder out);
void encode(const ClusterMap& in, rpc::ClusterMap::Builder out);
void encode(const std::vector<Recall>& in, capnp::List<rpc::Recall>::Builder out);

QuotaKind decode(rpc::QuotaKind in);  // throws for one of a newer protocol

// For any outcome and any results that have the fields error and message.
void encodeRefusal(const auto& outcome, auto results) {
  results.setError(outcome.error);
  results.setMessage(outcome.message.c_str());
}

// Views into a message; what they point into lives as long as the request.
std::string_view text(capnp::Text::Reader in);
std::string_view text(capnp::Data::Reader in);
kj::ArrayPtr<const kj::byte> bytes(std::string_view in);

void encode(const std::vector<NamedInode>& in, capnp::List<rpc::NamedInode>::Builder out);
std::vector<NamedInode> decode(capnp::List<rpc::NamedInode>::Reader in);
void encode(const Quotas& in, capnp::List<rpc::LimitedQuota>::Builder out);
Quotas decode(capnp::List<rpc::LimitedQuota>::Reader in);

}  // namespace trainfs::mds
