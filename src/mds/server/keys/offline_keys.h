// Keys that are signed straight from MDT0's store, without a server. For mkfs.trainfs. The
// functions throw auth::Error or kj::Exception.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "auth/key_info.h"
#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// Gives a new file system an authority and its first keys, and requires keys. Returns the texts of
// the key files.
std::map<auth::Role, std::string> formatKeys(Txn& txn, Time now);

inline constexpr int64_t kRescueKeySeconds = 3600;

// The text of a file with an admin key. It neither changes nor locks the store, so an MDS may be
// serving it.
std::string issueRescueKey(const std::string& storeDirectory, const std::string& fsname, Time now);

}  // namespace trainfs::mds
