// The MDTs that had entries of a directory before it was restriped. They may still have its removed
// names. Only the directory's own MDT stores this, from kLevelTrash on.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

inline constexpr std::string_view kFormerStripesPrefix = "tf";  // directory:64 MDT:16

std::vector<uint16_t> formerMdtsOf(const View& view, InodeId directory);
void noteFormerMdts(Txn& txn, InodeId directory, const DirectoryStripes& before,
                    const DirectoryStripes& after);
// Does nothing while the directory exists or is in the trash.
void eraseFormerMdtsIfGone(Txn& txn, InodeId directory);
// Whether the key is well-formed, and its directory exists or is in the trash.
bool isFormerStripeKey(const View& view, std::string_view key);

}  // namespace trainfs::mds
