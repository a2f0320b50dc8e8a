// Bulk frames: how data moves between a client and an OSS. Prose: docs/formats/bulk.md.
//
// A frame is: BulkHeader | extentCount x BulkExtent | sumCount x uint64 | payload.
// All integers little-endian. Requests and replies have the same shape; a reply repeats the
// request's operation and requestId, has kBulkReply set, and carries one extent per request extent
// with lengthBytes replaced by what was done.
//
// sums: the XXH3 (64 bit, seed 0) of each piece of payload, cut at 64 KiB block borders of the
// object: blockPieces(extent) sums per extent, in order. A sum of a whole block is the very one
// stored at rest.
//
// A *channel* is the requests of one session to one OST in one lane. A version 3 connection carries
// one channel. A version 4 connection (feature level 1) carries up to one for each pair of MDT and
// OST; all its frames have version 4 and name their OST in `ost`. A client uses it like this:
//
//   1. Connect to the data port of workerOf(object). OSTs with the same host and port share it.
//      From feature level 12 on, any port of the OSS will do.
//   2. For each channel, when first needed: send kHello with session, epoch, ost, chain (= ost),
//      lane = channelLane(ost, n) and a requestId of its own. Wait for the reply with that ID;
//      other channels need not wait. kRetry: send it again later. kStaleSession: the session ended.
//   3. Send requests with the same session, epoch and ost, at most kBulkChannelRequestsMax
//      unanswered ones. kStaleSession means that the channel is closed: go back to step 2.
//   4. kBusy: the write was discarded. Send kReserve, wait for its reply, and resend the write.
//
// A request for a replicated chain (feature level 3) has that chain in `chain` and its epoch in
// `chainVersion`. Any serving member answers a read, in any epoch. All other requests go to the
// head, and changes and syncs count only in the head's epoch: otherwise kStaleChain.
//
// A request for a fragment (feature level 18) has its parity group in `chain`, and goes to a member
// that holds that fragment. A sync seals the fragment, and counts only in the member's epoch while
// the group is writable. Only a sealed fragment can be read, and only an unsealed one written.
//
// A hello restarts its channel: earlier requests of the same (session, lane), on this or an older
// connection of either version, are finished or dropped before it is answered.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <type_traits>
#include <utility>

#include "trainfs/types.h"

namespace trainfs {

inline constexpr uint32_t kBulkMagic = 0x6b627466;  // "ftbk"
inline constexpr uint16_t kBulkVersion = 3;         // one channel per connection
inline constexpr uint16_t kBulkVersionShared = 4;   // many; clients use it from feature level 1 on
inline constexpr uint32_t kBulkChannelRequestsMax = 64;
inline constexpr uint32_t kBulkExtentsMax = 64;
inline constexpr uint32_t kBulkPayloadBytesMax = 8 * kMiB;

enum class BulkOp : uint8_t {
  kHello = 1,  // opens a channel; no extents
  kRead = 2,   // request: extents. Reply: extents with bytes read, sums, payload
  kWrite = 3,  // request: extents, sums, payload. Reply: extents
  kPunch = 4,  // zero and deallocate [offset, offset+length) of each extent; size unchanged
  // 5 stays unused: it was a truncation, which the MDS asks for itself (oss.capnp).
  kSync = 6,  // each object of the extents is on stable storage, sums too, when answered
  kStat = 7,  // reply: offsetBytes = object size, lengthBytes = min(allocated bytes / 4096, 2^32-1)
  // Reply: offsetBytes = the first data, or hole, that is not before the request's. kBulkNowhere:
  // none. The object's end is a hole.
  kSeekData = 8,
  kSeekHole = 9,
  // Version 4, no extents. Waits in line for a buffer of `lane` bytes, which the OSS then holds for
  // the channel's next write for about a second. In the reply, `lane` is 1 if it had to wait.
  // `chain` is that of the write.
  kReserve = 10,
  // Version 4, no extents, the first frame of a connection: after the reply the connection carries
  // the messages between the members of chains (docs/formats/chains.md).
  kPeerHello = 11,
  // Version 4, feature level 5. Each extent starts at a block border. Reply: one checksum for each
  // block of each extent, and no payload. See kNoDataChecksum.
  kChecksums = 12,
  // Version 4, feature level 9. One step of making an object equal to another. Two extents of
  // length 0: the target with the step's offset, at first 0, and the source (kExtentSource).
  // Reply: the target's offsetBytes is that of the next step, or kBulkNowhere after the last.
  kClone = 13,
};

inline constexpr uint64_t kBulkNowhere = kFileBytesMax;

// In a reply to kChecksums: the block is a hole, is all zeros, or is beyond the end of the object.
inline constexpr uint64_t kNoDataChecksum = 0;

// What is asked of objects, as figures name it. These operations are below kBulkOpsEnd.
inline constexpr size_t kBulkOpsEnd = 10;
inline constexpr std::pair<BulkOp, const char*> kBulkOpNames[] = {
    {BulkOp::kRead, "read"},         {BulkOp::kWrite, "write"}, {BulkOp::kPunch, "punch"},
    {BulkOp::kSync, "sync"},         {BulkOp::kStat, "stat"},   {BulkOp::kSeekData, "seek_data"},
    {BulkOp::kSeekHole, "seek_hole"}};

// Header flags. The other bits must be 0; they are free for later feature levels.
inline constexpr uint16_t kBulkReply = 1;

// Extent flags.
inline constexpr uint32_t kExtentMustExist = 1;  // request: a missing object is EIO, not zeros
inline constexpr uint32_t kExtentMissing = 2;    // reply: there is no such object
inline constexpr uint32_t kExtentVerify = 4;     // read request: the server checks the sums, too
// Write request, feature level 5: refuse it with ENOSPC, and write nothing, if it would take space
// from the OST's reserve. The writer then extends the layout to another OST.
inline constexpr uint32_t kExtentKeepReserve = 8;
// Clone request: the object is only read, and may belong to another worker.
inline constexpr uint32_t kExtentSource = 16;
// Write request, feature level 11: the reply's flags are to have a space grant for the chain.
inline constexpr uint32_t kExtentWantsSpace = 32;
// Write request, feature level 11: the client has acknowledged the write under its space grant.
inline constexpr uint32_t kExtentSpaceGranted = 64;
// Feature level 12. Read request: the client understands this flag. Reply: many clients read the
// object, so they should spread over its copies and over the ports.
inline constexpr uint32_t kExtentHot = 128;
// Write request, feature level 16: the OSS syncs the object before it replies.
inline constexpr uint32_t kExtentDurable = 256;

// In `lane` of a stat request: the OSS is to drop the objects from its page cache. It needs no
// feature level, because an older OSS ignores that field.
inline constexpr uint32_t kStatEvicts = 1;
// In the reply, the flags from this bit on have an Eviction.
inline constexpr unsigned kEvictionShift = 8;
inline constexpr uint32_t kEvictionBits = 3 << kEvictionShift;
enum class Eviction : uint8_t {
  kNotTried,
  kDone,       // the next read goes to the device
  kUncertain,  // pages have stayed, or the local file system has a cache of its own
  kNoDevice,   // the OST is in memory
};

// In a reply to kExtentWantsSpace, the flags from this bit on count the grant in units.
inline constexpr unsigned kSpaceGrantShift = 8;
inline constexpr uint64_t kSpaceGrantUnitBytes = 4 * kKiB;
// A client relies on a grant for this long after it has sent the request.
inline constexpr std::chrono::seconds kSpaceGrantValidFor{5};
// What a write takes of a grant.
constexpr uint64_t spaceGrantCost(uint64_t offsetBytes, uint64_t lengthBytes) {
  const uint64_t bytes = (offsetBytes % kSpaceGrantUnitBytes) + lengthBytes;
  return (bytes + kSpaceGrantUnitBytes - 1) / kSpaceGrantUnitBytes * kSpaceGrantUnitBytes;
}

// What can be wrong with a request. Errno-like outcomes of I/O travel in BulkHeader::errorCode.
enum class BulkStatus : uint8_t {
  kOk = 0,
  kIoError = 1,       // errorCode says which errno: EIO, ENOSPC, EFBIG, EINVAL
  kStaleSession = 2,  // session unknown or its epoch is over: reopen the session, nothing was done
  kStaleChain = 3,    // this OSS does not serve that chain at that version: refresh the cluster map
  kBadSum = 4,        // a payload sum does not match: resend
  kRetry = 5,         // not now (starting, or limits reached): resend later
  kBusy = 6,          // version 4, writes: the OST had no buffer, nothing was done: see kReserve
  kAskHead = 7,       // version 4, reads of a replicated chain: the object is being written
  // Only on a connection with a key, also for a hello: the key or the grant does not allow it, and
  // nothing was done.
  kDenied = 8,
};

struct BulkHeader {
  uint32_t magic = kBulkMagic;
  uint16_t version = kBulkVersion;
  BulkOp op = BulkOp::kHello;
  BulkStatus status = BulkStatus::kOk;
  uint64_t sum = 0;  // XXH3 of header (with sum = 0), extents and sums
  uint64_t requestId = 0;
  uint64_t session = 0;
  uint32_t epoch = 0;
  uint32_t chain = 0;
  uint32_t chainVersion = 0;
  uint32_t payloadBytes = 0;
  uint16_t flags = 0;
  uint16_t extentCount = 0;
  uint16_t sumCount = 0;
  uint16_t errorCode = 0;
  // kHello: lane of the session's channels to this worker. A newer channel of the same
  // (session, lane) replaces the older one: what that one still had in flight is finished or
  // dropped before the hello is answered, so a resent write can never be overtaken by its first
  // copy.
  // Replies to all others: how long the request was at the server, see encodeTimes(); 0: not told.
  uint32_t lane = 0;
  uint32_t ost = 0;  // version 4: index of the OST that the frame is for. Version 3: 0
};
static_assert(sizeof(BulkHeader) == 64 && std::is_trivially_copyable_v<BulkHeader>);

// BulkHeader::lane for a client's lane number `lane` (below kBulkLanesMax) to an OST.
inline constexpr uint32_t kBulkLanesMax = 128;
constexpr uint32_t channelLane(uint32_t ost, uint32_t lane) {
  return (ost * kBulkLanesMax) + lane;
}

// An OSS announces why it closes a connection with a *notice*: an unrequested hello reply with
// status kRetry and one of these request IDs. It has version 3 on any connection.
inline constexpr uint64_t kBulkNoticeRefused = ~uint64_t{0};         // `lane`: the connection limit
inline constexpr uint64_t kBulkNoticeIdle = kBulkNoticeRefused - 1;  // connect again when needed
inline constexpr uint64_t kBulkNoticeKeyNeeded = kBulkNoticeRefused - 2;

struct BulkExtent {
  uint8_t object[16];  // encodeObjectId
  uint64_t offsetBytes = 0;
  uint32_t lengthBytes = 0;
  uint32_t flags = 0;
  // Replies to write, punch and sync: stands for the memory that the object's unsynced changes are
  // in. A change that was answered with another one than its sync may be lost. 0: no such object.
  // Requests on a connection whose key needs grants: the grant for the object's file
  // (auth/grants.h). 0 in everything else.
  uint64_t verifier = 0;
};
static_assert(sizeof(BulkExtent) == 40 && std::is_trivially_copyable_v<BulkExtent>);

// Most sums that a legal frame can carry: every extent adds at most one cut at each end.
inline constexpr uint32_t kBulkSumsMax = kBulkPayloadBytesMax / kBlockBytes + 2 * kBulkExtentsMax;
inline constexpr size_t kBulkHeadBytesMax =
    sizeof(BulkHeader) + kBulkExtentsMax * sizeof(BulkExtent) + kBulkSumsMax * sizeof(uint64_t);

// How many block pieces [offset, offset+length) of an object is cut into; 0 for length 0.
uint32_t blockPieces(uint64_t offsetBytes, uint64_t lengthBytes);

// XXH3, 64 bit, seed 0.
uint64_t blockSum(const void* data, size_t bytes);

// Writes the sums of `data`, which is [offset, offset+data.size()) of an object, to `sums`
// (blockPieces of them); returns how many.
uint32_t sumPieces(uint64_t offsetBytes, std::span<const std::byte> data, uint64_t* sums);

// True when the sums of `data` are those in `sums`.
bool verifyPieces(uint64_t offsetBytes, std::span<const std::byte> data, const uint64_t* sums);

// Fills header.sum. `tail` is the extents and sums that follow the header, as sent.
void sealHead(BulkHeader& header, std::span<const std::byte> tail);

// A sealed notice.
BulkHeader makeNotice(uint64_t notice, uint32_t connectionLimit = 0);
bool isNotice(const BulkHeader& header, uint64_t notice);

// Checks a header before anything is allocated for it: magic, version, operation, and all counts
// against their limits. Returns an empty string, or what is wrong, for the log.
std::string checkHeader(const BulkHeader& header);

// Bytes of extents and sums that follow a checked header.
size_t tailBytes(const BulkHeader& header);

// Checks the sum of header and tail, that sumCount and payloadBytes are what op and extents demand,
// and that no extent overflows. Returns an empty string, or what is wrong. After it, the frame is
// safe to use.
std::string checkHead(const BulkHeader& header, std::span<const std::byte> tail);

// How long a request was at the server, from its last byte to its reply: on the disk, and the rest.
struct ServerTimes {
  std::chrono::nanoseconds disk{0}, rest{0};
};
// 16 bits for each: 11 bits, and in the upper 5 by how many they are shifted. Rounds down.
uint32_t encodeTimes(const ServerTimes& times);
ServerTimes decodeTimes(uint32_t times);

// Which of an OSS's data workers owns an object: that worker executes every request for it,
// so an object's state belongs to one thread and needs no lock. All fragments of an object give
// the same result.
uint32_t workerOf(const ObjectId& object, uint32_t workers);

}  // namespace trainfs
