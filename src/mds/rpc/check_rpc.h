// What tfs fsck gets of an MDS: checks that go on as long as it holds them.
#pragma once

#include <memory>

#include "mds.capnp.h"
#include "mds/rpc/endpoint.h"

namespace trainfs::mds {

// Of this copy of the metadata. Throws kj::Exception of type OVERLOADED: there is one already.
rpc::Check::Client makeStoreCheck(std::shared_ptr<Endpoint> endpoint);
// The same of the leader's, and puts right what it can.
rpc::Check::Client makeStoreMend(std::shared_ptr<Endpoint> endpoint);
// Of all objects; see ObjectCheck.
rpc::Check::Client makeObjectCheck(std::shared_ptr<Core> core);
// Removes those that are nobody's.
rpc::Check::Client makeObjectMend(std::shared_ptr<Core> core);
// Of names that other MDTs have a part in; see NameCheck.
rpc::Check::Client makeNameCheck(std::shared_ptr<Core> core);
// Puts right what those MDTs do not agree on.
rpc::Check::Client makeNameMend(std::shared_ptr<Core> core);

// See RecoveryCheck.
rpc::Check::Client makeRecoveryCheck(std::shared_ptr<Core> core, bool discards);

}  // namespace trainfs::mds
