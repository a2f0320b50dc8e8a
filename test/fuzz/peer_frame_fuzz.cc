// Frames between the members of a chain: refused, or safe to execute and the same when sent on.
#include <cstring>

#include "oss/chain/resync_cursor.h"
#include "oss/peer/peer_frame.h"
#include "target.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/fragments.h"

using namespace trainfs;
using namespace trainfs::oss;
using fuzz::require;

namespace {

std::string asText(const std::vector<std::byte>& bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

}  // namespace

std::vector<std::string> fuzz::seeds() {
  const std::vector<uint64_t> sums{1, 2}, list{'o', 0, 2};
  const std::vector<std::byte> data(10);
  const ObjectId object{InodeId{5}, 1, 0, 2};
  const CursorWords cursor = wordsOf({.ost = 3, .epoch = 7, .share = {1, 2}, .upTo = object});
  const ChainId group = parityGroup({.data = 4, .parity = 2}, 1);
  const std::vector<uint64_t> share{0, 2};
  return {
      asText(encodePeerRequest(1, {.op = PeerOp::kWrite,
                                   .hops = 1,
                                   .object = object,
                                   .offsetBytes = kBlockBytes - 5,
                                   .lengthBytes = data.size(),
                                   .words = sums,
                                   .data = data})),
      asText(encodePeerRequest(2, {.op = PeerOp::kList, .words = list})),
      asText(encodePeerRequest(3, {.op = PeerOp::kFinish, .object = object, .mtime = {7, 8}})),
      asText(encodePeerRequest(5, {.op = PeerOp::kClone, .object = object, .words = sums})),
      asText(encodePeerRequest(6, {.op = PeerOp::kStoreCursor, .epoch = 7, .words = cursor})),
      asText(encodePeerRequest(7, {.op = PeerOp::kListFragments, .chain = group, .words = share})),
      asText(encodePeerRequest(8, {.op = PeerOp::kFetchFragment,
                                   .chain = group,
                                   .object = fragmentId(object, 5),
                                   .lengthBytes = 3})),
      asText(encodePeerReply(4, {.flags = kPeerExists, .sizeBytes = 9, .words = sums}))};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  (void)decodeCursor(0, {reinterpret_cast<const char*>(data), size});
  PeerHeader header;
  if (size < sizeof header) return 0;
  std::memcpy(&header, data, sizeof header);
  if (!checkPeerHeader(header, header.isReply != 0).empty()) return 0;
  std::vector<uint8_t> frame(data, data + size);
  frame.resize(sizeof header + (header.wordCount * sizeof(uint64_t)));
  std::vector<uint64_t> words(header.wordCount);
  if (!words.empty())
    std::memcpy(words.data(), &frame[sizeof header], words.size() * sizeof(uint64_t));
  // The fuzzer would not find a valid checksum.
  std::memset(&frame[offsetof(PeerHeader, sum)], 0, sizeof header.sum);
  header.sum = blockSum(frame.data(), frame.size());
  if (!checkPeerFrame(header, words).empty()) return 0;
  if (header.isReply != 0) {
    require(decodePeerReply(header).pause.count() >= 0);
    return 0;
  }
  const std::vector<std::byte> payload(header.dataBytes);
  PeerRequest request = decodePeerRequest(header);
  request.words = words;
  request.data = payload;
  if (request.op == PeerOp::kWrite)
    require(blockPieces(request.offsetBytes, payload.size()) == words.size());
  if (request.op == PeerOp::kClone) require(words.size() == 2);
  require(concernsFragments(request.op) == isParityGroup(request.chain));
  if (request.op == PeerOp::kListFragments) require(words.size() == 2 && words[0] < words[1]);
  if (request.op == PeerOp::kFetchFragment)
    require(request.lengthBytes >> kFragmentWindowBlocks == 0);
  if (!mayRepeat(request.op)) require(!fragmentOf(request.object));
  if (concernsCursor(request.op)) {
    const auto cursor = cursorOfWords(request.words.first(kCursorWords));
    require(cursor && decodeCursor(header.id, encodeCursor(header.id, *cursor)) == cursor);
  }
  require(std::memcmp(encodePeerRequest(header.id, request).data(), &header, sizeof header) == 0);
  return 0;
}
