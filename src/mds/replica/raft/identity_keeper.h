// What one replica knows about the identity of its file system, and which peers it must therefore
// refuse. It outlives changes of leader and of store. Belongs to the MDT's event loop.
// docs/design/identity.md.
#pragma once

#include <cstdint>
#include <string>

#include "mds/replica/log/identity_file.h"
#include "mds/state/store/store.h"
#include "protocol/identity.h"
#include "protocol/refusal_log.h"
#include "replica.capnp.h"

namespace trainfs::mds {

// Of the file system whose MDT0 has this store. Empty for another MDT, and for an empty replica.
std::string fileSystemUuid(const View& view);

class IdentityKeeper {
 public:
  IdentityKeeper() = default;  // saves nothing
  // `directory` holds the store and the identity file, whose content is `record`.
  IdentityKeeper(std::string directory, IdentityRecord record);

  // Call it whenever a server starts on a store. `term` is the replica's Raft term.
  void open(const View& view, uint64_t term);

  // Of this MDT, without `unused`.
  FileSystemId own() const;
  // The same for a reply to hello. An empty replica reports nothing.
  FileSystemId report(const View& view) const;
  const IdentityRecord& record() const { return record_; }

  // ---- other MDTs ----

  FileSystemId expectedOf(uint16_t mdt) const;
  // Why this MDT must refuse a server of that one. Empty if it need not.
  std::string refusalOfMdt(uint16_t mdt, const FileSystemId& offered) const;
  // Call it once that MDT is known to belong to this file system.
  void learn(uint16_t mdt, const FileSystemId& identity);

  // ---- other replicas of this MDT ----

  std::string refusalOfReplica(const FileSystemId& offered) const;
  // The same for a Raft message. An empty replica takes the generation from it.
  std::string admitTerm(uint64_t term);
  // The replica at the address of a member has greeted this one with that identity.
  void noteMember(const std::string& address, const FileSystemId& offered);
  // Not empty: this replica is a former member, which must neither vote nor serve.
  const std::string& superseded() const { return superseded_; }

  // Replicas send each other what they know. The version grows with each change, and is never 0.
  uint64_t version() const { return version_; }
  void encode(rpc::KnownIdentity::Builder out) const;
  void merge(rpc::KnownIdentity::Reader in);

  // Logs an error, at most once a minute for each peer.
  void logRefusal(const std::string& peer, const std::string& message);

 private:
  void update(IdentityRecord record);
  void save() const;

  std::string directory_;
  IdentityRecord record_;
  uint16_t mdt_ = 0;
  uint64_t generation_ = 0, version_ = 1;
  bool hasMetadata_ = false;
  std::string superseded_;
  RefusalLog refusals_;
};

}  // namespace trainfs::mds
