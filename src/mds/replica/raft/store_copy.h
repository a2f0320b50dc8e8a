// A replica that is too far behind for the log gets the store of another one, in pieces: it is made
// beside the present one and then put in its place, so that a power cut leaves one of the two.
// docs/formats/mdt.md.
#pragma once

#include <kj/async-io.h>

#include <memory>
#include <string>

#include "mds/replica/log/identity_file.h"
#include "mds/replica/raft/replica_connection.h"
#include "mds/state/model/log_entry.h"
#include "mds/state/store/lmdb_store.h"

namespace trainfs::mds {

// A new store beside the present one. Throws kj::Exception when the disk refuses.
class StoreDraft {
 public:
  StoreDraft(std::string directory, LmdbOptions options);
  Store& store() { return *store_; }
  std::string path() const;  // of its directory
  // Makes it durable and ready for adoptCopy().
  void finish(Vote vote, const IdentityRecord& identity);

 private:
  const std::string directory_;
  std::unique_ptr<LmdbStore> store_;
};

// Returns the bytes that it has put into `store`. `leaderTerm`: see Replica.copyStore.
kj::Promise<uint64_t> fetchStore(const Network& network, ReplicaConnection& connection,
                                 uint64_t leaderTerm, Store& store);

// `directory`: the target's own, in which `mdt` is the store. It is not touched, and must not be in
// use. `options`: of the store. `vote`: this replica's, which must not forget it. Rejects when the
// other one cannot give its store: nothing has changed then.
kj::Promise<void> copyStore(const Network& network, const ReplicaIdentity& identity,
                            const Member& from, std::string directory, LmdbOptions options,
                            Vote vote);

// Puts a complete copy in the place of the store, and removes an incomplete one. To be called
// before the store is opened. Throws kj::Exception when the disk refuses.
void adoptCopy(const std::string& directory);
void discardCopy(const std::string& directory);  // only an incomplete one

}  // namespace trainfs::mds
