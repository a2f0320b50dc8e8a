// Keeps a replica's keyring in step with its store.
#pragma once

#include <string>

#include "auth/keyring.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// Gives the keyring the stored policy. On MDT0 it also signs a key for this server, when the store
// first has an authority and when that changes. Cheap if nothing has changed.
void syncKeyring(const View& view, auth::Keyring& keyring);

}  // namespace trainfs::mds
