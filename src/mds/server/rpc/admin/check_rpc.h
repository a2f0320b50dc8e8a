// What tfs fsck gets of an MDS: checks that go on as long as it holds them.
#pragma once

#include <memory>

#include "mds.capnp.h"
#include "mds/maintenance/fsck/name_check.h"
#include "mds/maintenance/fsck/object_check.h"
#include "mds/server/rpc/endpoint.h"

namespace trainfs::mds {

// Of this copy of the metadata. Throws kj::Exception of type OVERLOADED: there is one already.
rpc::Check::Client makeStoreCheck(std::shared_ptr<Endpoint> endpoint);
// The same of the leader's, and puts right what it can.
rpc::Check::Client makeStoreMend(std::shared_ptr<Endpoint> endpoint);
rpc::Check::Client makeObjectCheck(const std::shared_ptr<Core>& core, ObjectCheck::Task task);
rpc::Check::Client makeNameCheck(const std::shared_ptr<Core>& core, NameCheck::Task task);
rpc::Check::Client makeRecoveryCheck(const std::shared_ptr<Core>& core, bool discards);

}  // namespace trainfs::mds
