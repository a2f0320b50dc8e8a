#include "oss/peer/peer_frame.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <limits>

#include "oss/chain/marks.h"
#include "oss/store/block_sums.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/cluster_map.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

static_assert((2 * ChainMarks::kPageKeys) + 2 <= kPeerWordsMax && kChunkBlocks <= kPeerWordsMax);
static_assert(kFragmentChecksumsMax <= kPeerWordsMax);

std::vector<std::byte> sealPeerFrame(PeerHeader header, std::span<const uint64_t> words) {
  header.sum = 0;
  header.wordCount = static_cast<uint32_t>(words.size());
  std::vector<std::byte> bytes(sizeof header + words.size_bytes());
  std::memcpy(bytes.data(), &header, sizeof header);
  std::ranges::copy(std::as_bytes(words), bytes.begin() + sizeof header);
  header.sum = blockSum(bytes.data(), bytes.size());
  std::memcpy(bytes.data(), &header, sizeof header);
  return bytes;
}

bool isValidList(std::span<const uint64_t> words) {
  const auto is = [&](Mark mark) { return words[0] == static_cast<uint64_t>(mark); };
  return words.size() == 3 && (is(Mark::kObject) || is(Mark::kOpen) || is(Mark::kOwed)) &&
         words[1] < words[2] && words[2] <= kOstPortsMax;
}

bool isValidSource(const PeerHeader& header, std::span<const uint64_t> words) {
  std::array<uint8_t, kObjectIdBytes> source{};
  std::memcpy(source.data(), words.data(), source.size());
  return source != header.object && decodeObjectId(source.data()).inode.birthMdt() < kMdtsMax;
}

// A cursor is stored only in its own epoch.
bool hasValidCursors(const PeerHeader& header, std::span<const uint64_t> words) {
  if (words.size() < kCursorWords || header.hops != 0) return false;
  const auto cursor = cursorOfWords(words.first(kCursorWords));
  const auto kept = words.subspan(kCursorWords);
  if (!cursor) return false;
  if (header.op == PeerOp::kHasCursor) return kept.empty();
  return cursor->epoch == header.epoch && (kept.empty() || cursorOfWords(kept));
}

bool isValidForGroup(const PeerHeader& header, std::span<const uint64_t> words) {
  const ParityCode code = codeOf({header.chain});
  const ObjectId object = decodeObjectId(header.object.data());
  const auto fragment = fragmentOf(object);
  if (!code.isValid() || header.hops != 0 || header.dataBytes != 0 ||
      object.inode.birthMdt() >= kMdtsMax)
    return false;
  if (header.op == PeerOp::kListFragments)
    return !fragment && words.size() == 2 && words[0] < words[1] && words[1] <= kOstPortsMax;
  const uint64_t lengthMax = header.op == PeerOp::kFetchFragment
                                 ? (uint64_t{1} << kFragmentWindowBlocks) - 1
                                 : kFragmentChecksumsMax;
  return fragment && *fragment < code.fragments() && words.empty() &&
         header.offsetBytes <= kReplicaBytesMax / kBlockBytes && header.lengthBytes <= lengthMax;
}

bool hasValidFields(const PeerHeader& header, std::span<const uint64_t> words) {
  const uint64_t offset = header.offsetBytes, length = header.lengthBytes;
  if (offset > kFileBytesMax || length > kFileBytesMax - offset) return false;
  if (concernsFragments(header.op)) return isValidForGroup(header, words);
  if (isParityGroup({header.chain})) return false;
  if (header.op == PeerOp::kList) return isValidList(words) && header.dataBytes == 0;
  // Keys of other kinds in the index start with 0xffff.
  if (decodeObjectId(header.object.data()).inode.birthMdt() >= kMdtsMax) return false;
  if (fragmentOf(decodeObjectId(header.object.data()))) return false;
  if (header.op == PeerOp::kWrite)
    return length > 0 && header.dataBytes == length && words.size() == blockPieces(offset, length);
  if (header.dataBytes != 0) return false;
  if (concernsCursor(header.op)) return hasValidCursors(header, words);
  if (header.op == PeerOp::kPutCorrupt)
    return offset % kBlockBytes == 0 && length > 0 && length <= kBlockBytes && words.size() == 1;
  if (header.op == PeerOp::kClone)
    return offset % kBlockBytes == 0 && offset <= kReplicaBytesMax && length == 0 &&
           words.size() == 2 && isValidSource(header, words);
  if (header.op == PeerOp::kChecksums || header.op == PeerOp::kFetch)
    return offset < kFileBytesMax / kBlockBytes && length <= kChunkBlocks && words.empty();
  return words.empty() && header.mtimeNanoseconds < 1'000'000'000;
}

}  // namespace

std::vector<std::byte> encodePeerRequest(uint64_t id, const PeerRequest& request) {
  return sealPeerFrame({.op = request.op,
                        .flags = request.flags,
                        .hops = request.hops,
                        .id = id,
                        .dataBytes = static_cast<uint32_t>(request.data.size()),
                        .ost = request.ost,
                        .chain = request.chain.value,
                        .epoch = request.epoch,
                        .mtimeNanoseconds = request.mtime.nanoseconds,
                        .mtimeSeconds = request.mtime.seconds,
                        .verifier = request.verifier,
                        .offsetBytes = request.offsetBytes,
                        .lengthBytes = request.lengthBytes,
                        .object = encodeObjectId(request.object)},
                       request.words);
}

std::vector<std::byte> encodePeerReply(uint64_t id, const PeerReply& reply) {
  const auto pause = std::min<int64_t>(reply.pause.count(), std::numeric_limits<uint32_t>::max());
  return sealPeerFrame({.flags = reply.flags,
                        .isReply = 1,
                        .id = id,
                        .dataBytes = static_cast<uint32_t>(reply.data.size()),
                        .ost = static_cast<uint32_t>(reply.error),
                        .mtimeNanoseconds = static_cast<uint32_t>(pause),
                        .verifier = reply.roomBytes,
                        .offsetBytes = reply.sizeBytes,
                        .lengthBytes = reply.value},
                       reply.words);
}

std::string checkPeerHeader(const PeerHeader& header, bool isReply) {
  if (header.magic != kPeerMagic) return "not a peer frame: magic " + std::to_string(header.magic);
  if (header.isReply != (isReply ? 1 : 0))
    return isReply ? "unexpected request" : "unexpected reply";
  if (header.op < PeerOp::kWrite || header.op > PeerOp::kFetchFragment)
    return "unknown operation " + std::to_string(static_cast<int>(header.op));
  if (header.flags >= 2 * kPeerSyncs) return "unknown flags " + std::to_string(header.flags);
  if (header.hops >= kChainMembersMax || header.wordCount > kPeerWordsMax ||
      header.dataBytes > (isReply ? kFragmentWindowBlocks * kBlockBytes : kBulkPayloadBytesMax))
    return "a count exceeds its limit";
  return "";
}

std::string checkPeerFrame(const PeerHeader& header, std::span<const uint64_t> words) {
  const auto sealed = sealPeerFrame(header, words);
  if (std::memcmp(sealed.data(), &header, sizeof header) != 0) return "header checksum mismatch";
  if (header.isReply == 0 && !hasValidFields(header, words))
    return "invalid fields for operation " + std::to_string(static_cast<int>(header.op));
  return "";
}

PeerRequest decodePeerRequest(const PeerHeader& header) {
  return {.op = header.op,
          .flags = header.flags,
          .hops = header.hops,
          .ost = header.ost,
          .chain = {header.chain},
          .epoch = header.epoch,
          .verifier = header.verifier,
          .object = decodeObjectId(header.object.data()),
          .offsetBytes = header.offsetBytes,
          .lengthBytes = header.lengthBytes,
          .mtime = {header.mtimeSeconds, header.mtimeNanoseconds}};
}

PeerReply decodePeerReply(const PeerHeader& header) {
  return {.error = static_cast<int>(header.ost),
          .flags = header.flags,
          .sizeBytes = header.offsetBytes,
          .value = header.lengthBytes,
          .roomBytes = header.verifier,
          .pause = std::chrono::microseconds(header.mtimeNanoseconds)};
}

}  // namespace trainfs::oss
