#include "trainfs/protocol/bulk.h"

#include <xxhash.h>
#ifdef TRAINFS_XXHASH_DISPATCH
#include <xxh_x86dispatch.h>  // the same functions with the widest vectors that the processor has
#endif

#include <algorithm>
#include <bit>
#include <cstring>

#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs {

namespace {

// Which frames carry payload (and its sums): what a writer sends and what a reader gets.
bool carriesPayload(const BulkHeader& header) {
  bool reply = header.flags & kBulkReply;
  if (header.status != BulkStatus::kOk) return false;
  return header.op == (reply ? BulkOp::kRead : BulkOp::kWrite);
}

bool carriesOnlyChecksums(const BulkHeader& header) {
  return header.op == BulkOp::kChecksums && header.status == BulkStatus::kOk &&
         (header.flags & kBulkReply);
}

// Null for a number that is no operation.
const char* opName(BulkOp op) {
  static constexpr const char* kNames[] = {
      nullptr, "hello",     "read",      "write",   "punch",      nullptr,    "sync",
      "stat",  "seek data", "seek hole", "reserve", "peer hello", "checksums",
      "clone"};
  static_assert(std::size(kNames) == static_cast<size_t>(BulkOp::kClone) + 1);
  return op <= BulkOp::kClone ? kNames[static_cast<size_t>(op)] : nullptr;
}

std::string frameName(const BulkHeader& header) {
  return std::string(opName(header.op)) + (header.flags & kBulkReply ? " reply" : " request");
}

std::string number(uint64_t value) {
  return std::to_string(value);
}

uint64_t headSum(const BulkHeader& header, std::span<const std::byte> tail) {
  // One copy of at most 4.6 KiB, because XXH3 in one go beats its streaming form on such short
  // input.
  std::byte head[kBulkHeadBytesMax];
  BulkHeader unsealed = header;
  unsealed.sum = 0;
  std::memcpy(head, &unsealed, sizeof unsealed);
  if (!tail.empty()) std::memcpy(head + sizeof unsealed, tail.data(), tail.size());
  return XXH3_64bits(head, sizeof unsealed + tail.size());
}

// The calls `visit(offset within data, bytes)` cover the data piece by piece.
template <typename Visit>
bool forEachPiece(uint64_t offsetBytes, size_t lengthBytes, Visit visit) {
  for (size_t done = 0; done < lengthBytes;) {
    size_t piece =
        std::min<uint64_t>(lengthBytes - done, kBlockBytes - (offsetBytes + done) % kBlockBytes);
    if (!visit(done, piece)) return false;
    done += piece;
  }
  return true;
}

bool isChangeOrSync(BulkOp op) {
  return op == BulkOp::kWrite || op == BulkOp::kPunch || op == BulkOp::kSync ||
         op == BulkOp::kClone;
}

std::string checkRequestExtent(BulkOp op, const BulkExtent& extent) {
  uint32_t known = kExtentMustExist;
  if (op == BulkOp::kRead) known |= kExtentVerify | kExtentHot;
  if (op == BulkOp::kWrite)
    known |= kExtentKeepReserve | kExtentWantsSpace | kExtentSpaceGranted | kExtentDurable;
  if (op == BulkOp::kClone) known = kExtentSource;
  if (extent.flags & ~known) return "unknown flags " + number(extent.flags);
  switch (op) {
    case BulkOp::kChecksums:
      if (extent.offsetBytes % kBlockBytes != 0) return "offset is not at a block border";
      [[fallthrough]];
    case BulkOp::kRead:
    case BulkOp::kWrite:
    case BulkOp::kPunch:
      return extent.lengthBytes == 0 ? "length 0" : "";
    case BulkOp::kSeekData:
    case BulkOp::kSeekHole:
    case BulkOp::kClone:
      return extent.lengthBytes != 0 ? "length given, must be 0" : "";
    default:
      return extent.lengthBytes != 0 || extent.offsetBytes != 0
                 ? "offset or length given, must be 0"
                 : "";
  }
}

std::string checkExtent(const BulkHeader& header, const BulkExtent& extent) {
  bool reply = header.flags & kBulkReply;
  // In a request, the field holds a grant.
  if (extent.verifier != 0 && reply && !isChangeOrSync(header.op)) return "unexpected verifier";
  if (decodeObjectId(extent.object).inode == kNoInode) return "inode 0";
  if (extent.offsetBytes > kFileBytesMax)
    return "offset " + number(extent.offsetBytes) + " too large";
  // The length of a stat reply counts blocks, not bytes from the offset on.
  bool isRange = !(reply && header.op == BulkOp::kStat);
  if (isRange && extent.lengthBytes > kFileBytesMax - extent.offsetBytes)
    return "offset " + number(extent.offsetBytes) + " + length " + number(extent.lengthBytes) +
           " overflows";
  if (!reply) return checkRequestExtent(header.op, extent);
  const uint32_t grantBits = header.op == BulkOp::kWrite ? ~uint32_t{0} << kSpaceGrantShift : 0;
  const uint32_t readBits = header.op == BulkOp::kRead ? kExtentHot : 0;
  const uint32_t statBits = header.op == BulkOp::kStat ? kEvictionBits : 0;
  if (extent.flags & ~(kExtentMustExist | kExtentMissing | grantBits | readBits | statBits))
    return "unknown flags " + number(extent.flags);
  return "";
}

std::string checkCloneRequest(const BulkHeader& header, std::span<const std::byte> tail) {
  BulkExtent extents[2];
  if (header.extentCount != 2) return number(header.extentCount) + " extents, must be 2";
  std::memcpy(extents, tail.data(), sizeof extents);
  const auto& [target, source] = extents;
  if (target.flags != 0 || source.flags != kExtentSource || source.offsetBytes != 0)
    return "the extents are not a target and a source";
  if (target.offsetBytes % kBlockBytes != 0) return "offset is not at a block border";
  if (decodeObjectId(target.object) == decodeObjectId(source.object))
    return "the target is the source";
  return "";
}

// What all extents of a frame come to.
struct Totals {
  uint64_t bytes = 0;  // at most kBulkExtentsMax * 2^32
  uint64_t pieces = 0;
};

std::string checkTotals(const BulkHeader& header, const Totals& totals) {
  if (header.op == BulkOp::kRead && totals.bytes > kBulkPayloadBytesMax)
    return frameName(header) + ": " + number(totals.bytes) + " bytes, at most " +
           number(kBulkPayloadBytesMax);
  if (header.op == BulkOp::kChecksums && totals.pieces > kBulkSumsMax)
    return frameName(header) + ": " + number(totals.pieces) + " blocks, at most " +
           number(kBulkSumsMax);
  const bool payload = carriesPayload(header);
  // checkHeader has made sure that the other frames have neither payload nor checksums.
  if (!payload && !carriesOnlyChecksums(header)) return "";
  if (payload && header.payloadBytes != totals.bytes)
    return frameName(header) + ": payload of " + number(header.payloadBytes) +
           " bytes, extents of " + number(totals.bytes);
  if (header.sumCount != totals.pieces)
    return frameName(header) + ": " + number(header.sumCount) + " checksums for " +
           number(totals.pieces) + " pieces";
  return "";
}

std::string checkStatus(const BulkHeader& header) {
  if (header.status != BulkStatus::kDenied &&
      header.status > (header.version == kBulkVersion ? BulkStatus::kRetry : BulkStatus::kAskHead))
    return "unknown status " + number(static_cast<uint8_t>(header.status));
  if (!(header.flags & kBulkReply) && header.status != BulkStatus::kOk)
    return "status " + number(static_cast<uint8_t>(header.status)) + " in a request";
  bool failed = header.status == BulkStatus::kIoError;
  if (failed != (header.errorCode != 0))
    return "error code " + number(header.errorCode) + " with status " +
           number(static_cast<uint8_t>(header.status));
  return "";
}

std::string checkCounts(const BulkHeader& header) {
  if (header.op == BulkOp::kReserve && header.lane > kBulkPayloadBytesMax)
    return "buffer of " + number(header.lane) + " bytes, at most " + number(kBulkPayloadBytesMax);
  bool bare = header.op == BulkOp::kHello || header.op == BulkOp::kReserve ||
              header.op == BulkOp::kPeerHello;
  uint32_t least = bare || header.status != BulkStatus::kOk ? 0 : 1;
  uint32_t most = bare ? 0 : kBulkExtentsMax;
  if (header.extentCount < least || header.extentCount > most)
    return number(header.extentCount) + " extents, must be " + number(least) + " to " +
           number(most);
  bool payload = carriesPayload(header);
  const uint32_t sumsMax = payload || carriesOnlyChecksums(header) ? kBulkSumsMax : 0;
  if (header.sumCount > sumsMax)
    return number(header.sumCount) + " checksums, at most " + number(sumsMax);
  if (header.payloadBytes > (payload ? kBulkPayloadBytesMax : 0))
    return "payload of " + number(header.payloadBytes) + " bytes, at most " +
           number(payload ? kBulkPayloadBytesMax : 0);
  return "";
}

constexpr int kTimeBits = 11;
constexpr uint64_t kTimeMost = (uint64_t{1} << kTimeBits) - 1;

uint32_t encodeTime(std::chrono::nanoseconds time) {
  uint64_t value = std::clamp<int64_t>(time.count(), 0, kTimeMost << 31);
  int shift = std::max<int>(std::bit_width(value), kTimeBits) - kTimeBits;
  return shift << kTimeBits | value >> shift;
}

std::chrono::nanoseconds decodeTime(uint32_t time) {
  return std::chrono::nanoseconds((time & kTimeMost) << (time >> kTimeBits));
}

}  // namespace

uint32_t blockPieces(uint64_t offsetBytes, uint64_t lengthBytes) {
  if (lengthBytes == 0) return 0;
  return static_cast<uint32_t>((offsetBytes + (lengthBytes - 1)) / kBlockBytes -
                               offsetBytes / kBlockBytes + 1);
}

uint64_t blockSum(const void* data, size_t bytes) {
  return XXH3_64bits(data, bytes);
}

uint32_t sumPieces(uint64_t offsetBytes, std::span<const std::byte> data, uint64_t* sums) {
  uint32_t count = 0;
  forEachPiece(offsetBytes, data.size(), [&](size_t begin, size_t bytes) {
    sums[count++] = blockSum(data.data() + begin, bytes);
    return true;
  });
  return count;
}

bool verifyPieces(uint64_t offsetBytes, std::span<const std::byte> data, const uint64_t* sums) {
  return forEachPiece(offsetBytes, data.size(), [&](size_t begin, size_t bytes) {
    return blockSum(data.data() + begin, bytes) == *sums++;
  });
}

void sealHead(BulkHeader& header, std::span<const std::byte> tail) {
  header.sum = headSum(header, tail);
}

BulkHeader makeNotice(uint64_t notice, uint32_t connectionLimit) {
  BulkHeader header{.status = BulkStatus::kRetry,
                    .requestId = notice,
                    .flags = kBulkReply,
                    .lane = connectionLimit};
  sealHead(header, {});
  return header;
}

bool isNotice(const BulkHeader& header, uint64_t notice) {
  return header.op == BulkOp::kHello && header.status == BulkStatus::kRetry &&
         header.requestId == notice;
}

std::string checkHeader(const BulkHeader& header) {
  if (header.magic != kBulkMagic) return "not a bulk frame: magic " + number(header.magic);
  bool shared = header.version == kBulkVersionShared;
  if (header.version != kBulkVersion && !shared)
    return "bulk frame version " + number(header.version) + ", but only " + number(kBulkVersion) +
           " and " + number(kBulkVersionShared) + " are supported";
  if (opName(header.op) == nullptr || (header.op >= BulkOp::kReserve && !shared))
    return "unknown operation " + number(static_cast<uint8_t>(header.op));
  if (header.flags & ~kBulkReply)
    return frameName(header) + ": unknown flags " + number(header.flags);
  if (header.ost != 0 && !shared) return frameName(header) + ": reserved field is not 0";
  if (auto wrong = checkStatus(header); !wrong.empty()) return frameName(header) + ": " + wrong;
  if (auto wrong = checkCounts(header); !wrong.empty()) return frameName(header) + ": " + wrong;
  return "";
}

size_t tailBytes(const BulkHeader& header) {
  return header.extentCount * sizeof(BulkExtent) + header.sumCount * sizeof(uint64_t);
}

std::string checkHead(const BulkHeader& header, std::span<const std::byte> tail) {
  if (auto wrong = checkHeader(header); !wrong.empty()) return wrong;
  if (tail.size() != tailBytes(header))
    return frameName(header) + ": " + number(tail.size()) +
           " bytes of extents and checksums, must be " + number(tailBytes(header));
  if (headSum(header, tail) != header.sum) return frameName(header) + ": header checksum mismatch";
  Totals totals;
  for (uint32_t i = 0; i < header.extentCount; ++i) {
    BulkExtent extent;
    std::memcpy(&extent, tail.data() + i * sizeof extent, sizeof extent);
    if (auto wrong = checkExtent(header, extent); !wrong.empty())
      return frameName(header) + ": extent " + number(i) + ": " + wrong;
    totals.bytes += extent.lengthBytes;
    totals.pieces += blockPieces(extent.offsetBytes, extent.lengthBytes);
  }
  if (header.op == BulkOp::kClone && !(header.flags & kBulkReply))
    if (auto wrong = checkCloneRequest(header, tail); !wrong.empty())
      return frameName(header) + ": " + wrong;
  return checkTotals(header, totals);
}

uint32_t encodeTimes(const ServerTimes& times) {
  return encodeTime(times.disk) | encodeTime(times.rest) << 16;
}

ServerTimes decodeTimes(uint32_t times) {
  return {.disk = decodeTime(times & 0xffff), .rest = decodeTime(times >> 16)};
}

uint32_t workerOf(const ObjectId& object, uint32_t workers) {
  if (workers <= 1) return 0;
  auto bytes = encodeObjectId(wholeObject(object));
  return static_cast<uint32_t>(XXH3_64bits(bytes.data(), bytes.size()) % workers);
}

}  // namespace trainfs
