// What the leader of one MDT asks that of another, mostly about a change that both have a part in
// (mdt_peer.capnp). Every MDT answers itself in the same way. A promise that rejects: it cannot be
// reached, or does not lead.
#pragma once

#include <kj/async.h>

#include <optional>
#include <string>

#include "mds/model/command.h"
#include "mds/model/quota_record.h"
#include "mds/model/records.h"
#include "mds/namespace/names.h"
#include "trainfs/result.h"

namespace trainfs::mds {

struct SeenName {
  uint16_t mdt =
      0;  // that has the name, or would get it; if it is another one, that one is to be asked
  InodeRecord directory;
  std::optional<EntryRecord> entry;
  uint64_t place = 0;  // the cookie that it has, or would get
};
struct SeenInode {
  InodeRecord record;
  bool empty = false;                                     // a directory without names in that MDT
  std::vector<std::pair<std::string, std::string>> acls;  // of a directory
};
struct SeenNames {
  InodeRecord directory;                                     // as that MDT has it
  std::vector<std::pair<std::string, std::string>> entries;  // as the store has them
  uint64_t end = 0;  // these are all whose hashes come before this one
};
struct Ascent {
  bool found = false;  // below it, or the same
  InodeId above;       // where another MDT goes on; kNoInode: that was the root
};
struct NamedInode {
  NamePlace at;
  InodeId inode;
};
enum class Fate : uint8_t { kOpen, kDecided, kDropped };  // as in mdt_peer.capnp

class PeerMdt {
 public:
  virtual ~PeerMdt() noexcept(false) = default;

  // For who plans. kPlanAnew (parts.h): it is about to change.
  virtual kj::Promise<Result<SeenName>> seeName(InodeId directory, std::string name) = 0;
  virtual kj::Promise<Result<SeenInode>> seeInode(InodeId inode) = 0;
  virtual kj::Promise<Result<SeenNames>> seeNames(InodeId directory, uint64_t first,
                                                  uint64_t end) = 0;
  virtual kj::Promise<Result<Ascent>> ascend(InodeId directory, InodeId wanted) = 0;
  virtual kj::Promise<Result<Way>> path(NamePlace at, InodeId root) = 0;  // the whole way
  virtual kj::Promise<InodeId> newInode() = 0;

  // For who checks. Those of these names that the directory, or the inode, does not have.
  virtual kj::Promise<std::vector<NamedInode>> unknownOf(std::vector<NamedInode> names) = 0;

  // For who leads the change.
  virtual kj::Promise<Status> prepare(TransactionId transaction, Parts parts) = 0;
  virtual kj::Promise<void> settle(TransactionId transaction, bool decided) = 0;
  // Of the MDT that leads it: what has become of a part that `mdt` has promised.
  virtual kj::Promise<Fate> fate(TransactionId transaction, uint16_t mdt) = 0;

  // For limits, which are one for all MDTs. Who has one there, with what he uses there, from
  // `first` on: at most kQuotasAtOnce.
  virtual kj::Promise<Quotas> limitedQuotas(QuotaOwner first) = 0;
};

}  // namespace trainfs::mds
