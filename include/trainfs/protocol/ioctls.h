// The ioctl(2) requests that a trainfs mount defines for `tfs`.
#pragma once

#include <sys/ioctl.h>

#include <array>
#include <cstdint>

#include "trainfs/protocol/directory_totals.h"
#include "trainfs/protocol/trash.h"
#include "trainfs/protocol/tree_step.h"

namespace trainfs::client {

// Chooses the MDT for the next directory that the calling thread creates in this directory.
inline constexpr unsigned kWantMdt = _IOW('t', 0x73, uint32_t);

// On a file that is open for reading. The offer is valid until the file is closed.
struct CloneOffer {
  uint64_t handle = 0, secret = 0;
};
inline constexpr unsigned kOfferClone = _IOR('t', 0x78, CloneOffer);

// On a new, empty file of the same MDT that is open for writing. It gets the contents, mode, times
// and extended attributes of the offered file. EXDEV: the MDTs differ. EMLINK: too many clones.
struct CloneRequest {
  CloneOffer offer;
  uint32_t seal = 0;  // 1: the clone becomes read-only
  uint32_t reserved = 0;
};
inline constexpr unsigned kCloneFile = _IOW('t', 0x79, CloneRequest);

// On a directory: adds or removes InodeMark bits of an entry, or with an empty name of itself.
struct MarkRequest {
  uint32_t marks = 0;
  uint32_t remove = 0;
  std::array<char, 256> name = {};
};
inline constexpr unsigned kChangeMarks = _IOW('t', 0x7a, MarkRequest);
// On a directory: its InodeMark bits.
inline constexpr unsigned kGetMarks = _IOR('t', 0x7b, uint32_t);

// On a directory: returns a secret that names it in kTreeStep and kTrashStep.
inline constexpr unsigned kOfferDirectory = _IOR('t', 0x7d, uint64_t);
// Setting this attribute of the directory to that secret lets steps change the tree. It is not
// stored. EOPNOTSUPP: the caller has to use ordinary calls.
inline constexpr const char* kAllowChangesXattr = "trainfs.allow-changes";

// On any directory. See TreeStep and TreePage. EBADF: an offer is unknown; make it again.
struct TreeStepCall {
  uint64_t source = 0, target = 0, links = 0;  // secrets, or 0
  uint64_t passedOver = 0;                     // an inode number
  int64_t mtimeSeconds = 0;
  uint32_t mtimeNanoseconds = 0;
  TreeWork work = TreeWork::kCompare;
  uint8_t options : 6 = 0;
  uint8_t released : 2 = 0;  // of the reply. The mount ignores it in a request.
  uint16_t cursorBytes = 0;  // the reply replaces the cursor, and sets the rest
  std::array<char, kTreeCursorBytesMax> cursor = {};
  TreeTotals totals;
  std::array<char, kTreePathBytesMax + 1> skipped = {};
};
static_assert(sizeof(TreeStepCall) == 5272, "the size is part of the ioctl's number");
inline constexpr unsigned kTreeStep = _IOWR('t', 0x7e, TreeStepCall);

// On any directory, with the index of an MDT. Returns when no write grant from before reaches an
// object of that MDT that is shared now. EOPNOTSUPP: the feature level is too low.
inline constexpr unsigned kRevokeWriteGrants = _IOW('t', 0x7f, uint32_t);

// On a directory. See TotalsReport, and Session.directoryTotals in mds.capnp for the errors.
struct TotalsCall {
  uint32_t waits = 0;
  uint32_t isCurrent = 0;  // the reply sets this and the totals
  DirectoryTotals totals = {};
};
inline constexpr unsigned kGetTotals = _IOWR('t', 0x80, TotalsCall);
// On a directory, with an inode number. Returns 1 if the primary name of that file is here, or 0.
inline constexpr unsigned kIsCountedHere = _IOWR('t', 0x81, uint64_t);

// On a regular file that is open for reading: Session.bucketCall in mds.capnp, for that file and
// with the caller's identity. The mount passes on only `state` and `submit` for a file.
struct BucketCall {
  uint32_t error = 0;         // of the MDS; the reply sets it, and replaces the message
  uint32_t messageBytes = 0;  // see bucket/bucket_message.h
  std::array<char, 8184> message = {};
};
inline constexpr unsigned kBucketCall = _IOWR('t', 0x82, BucketCall);

// Setting this attribute of a directory to the secret of its offer lets steps restore and empty the
// trash below it. It is not stored. For a name in `system.`, the kernel checks that the mount is
// writable, but not the mode of the directory.
inline constexpr const char* kAllowTrashChangesXattr = "system.trainfs.allow-trash-changes";

// On the anchor: Session.trashStep in mds.capnp, with the caller's identity.
// EBADF: the offer is unknown; make it again. EBUSY: the step could pass through a mount on top.
// EPERM: user 0 lacks the capabilities of root. EOPNOTSUPP: the feature level is too low.
struct TrashCall {
  uint64_t offer = 0;  // of the anchor; kList needs none
  TrashVerb verb = TrashVerb::kList;
  std::array<uint8_t, 3> reserved = {};
  uint32_t messageBytes = 0;  // of a TrashRequest, which the reply replaces with a TrashPage
  std::array<char, kTrashMessageBytesMax> message = {};
};
static_assert(sizeof(TrashCall) == 16'144, "the size is part of the ioctl's number");
inline constexpr unsigned kTrashStep = _IOWR('t', 0x83, TrashCall);

}  // namespace trainfs::client
