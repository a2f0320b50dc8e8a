// The rules in the store for a move whose target is encoded. See docs/design/parity.md.
#pragma once

#include <cstddef>
#include <vector>

#include "mds/state/model/records.h"
#include "mds/state/store/store.h"
#include "trainfs/result.h"

namespace trainfs::mds {

// One swap rewrites at most this many files in the trash.
inline constexpr size_t kKeptHoldersEncodedMax = 256;

// ETXTBSY: the file has a write mark, or is being truncated. ECANCELED: it has another size than
// the target. EINVAL: the target has no groups.
Status checkEncodable(const View& view, const InodeRecord& file, const Layout& target);

// The file gets a write mark, so the fragments of a move in progress may become stale.
void interruptEncoding(Txn& txn, InodeId file);

// The other files with the objects of `layout`: first the existing ones, then those in the trash.
// EMLINK: the trash has too many. EBUSY: one is being moved, truncated or recovered. EIO: the
// record of one is corrupt.
Result<std::vector<InodeId>> holdersToEncode(const View& view, InodeId file, const Layout& layout);

// Gives the objects of `encoded` to a holder that holdersToEncode() has returned. Its `source` must
// be set. The moved file itself comes last, and releases the former objects.
void giveEncodedLayout(Txn& txn, InodeId holder, const Layout& encoded, Time now);

}  // namespace trainfs::mds
