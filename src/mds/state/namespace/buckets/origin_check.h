// What must hold for origins and released files, for the check of a store and its repairs.
#pragma once

#include <string_view>

#include "mds/state/model/records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// What is wrong with the file's origin record, which exists; null if nothing is.
const char* problemOfOrigin(const View& view, InodeId file);
// A released file keeps its mark and its record whatever is wrong with them, so that it fails to
// read, and never reads as zeros.
void mendOrigin(Txn& txn, InodeId file);

bool isIntactBucketLink(std::string_view key, std::string_view value);

}  // namespace trainfs::mds
