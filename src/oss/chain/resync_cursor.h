// How far the resync of one member has come, as a value, as words of a peer frame and as the end of
// an index key. Pure. See docs/design/replication.md and docs/formats/chains.md.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <tuple>

#include "trainfs/protocol/cluster_map.h"
#include "trainfs/protocol/object_id.h"
#include "trainfs/types.h"

namespace trainfs::oss {

// One of several data workers. A list for it has only the objects that it owns.
struct WorkerShare {
  uint32_t number = 0, count = 1;
  friend bool operator==(const WorkerShare&, const WorkerShare&) = default;
};

inline constexpr ObjectId kAfterAllObjects{
    .inode = {~uint64_t{0}}, .generation = ~uint32_t{0}, .component = 0xff, .stripe = 0xffffff};

// During `epoch`, the replicas on `ost` were made equal to the head's for all objects of the head's
// worker `share` up to and including `upTo`. Each is durable there, or open.
struct ResyncCursor {
  uint32_t ost = 0, epoch = 0;
  WorkerShare share;
  bool isNew = false;  // the pass covered all objects, and not only the owed ones
  ObjectId upTo;
  friend bool operator==(const ResyncCursor&, const ResyncCursor&) = default;
};

inline constexpr size_t kCursorWords = 4;
using CursorWords = std::array<uint64_t, kCursorWords>;

inline CursorWords wordsOf(const ResyncCursor& cursor) {
  CursorWords words{
      cursor.ost | (uint64_t{cursor.epoch} << 32),
      cursor.share.number | (cursor.share.count << 16) | (uint64_t{cursor.isNew} << 32)};
  std::memcpy(&words[2], encodeObjectId(cursor.upTo).data(), kObjectIdBytes);
  return words;
}

// Nothing if the words are malformed.
inline std::optional<ResyncCursor> cursorOfWords(std::span<const uint64_t> words) {
  if (words.size() != kCursorWords || (words[1] >> 33) != 0) return std::nullopt;
  std::array<uint8_t, kObjectIdBytes> id{};
  std::memcpy(id.data(), &words[2], id.size());
  const ResyncCursor cursor{
      .ost = static_cast<uint32_t>(words[0]),
      .epoch = static_cast<uint32_t>(words[0] >> 32),
      .share = {static_cast<uint16_t>(words[1]), static_cast<uint16_t>(words[1] >> 16)},
      .isNew = (words[1] >> 32) != 0,
      .upTo = decodeObjectId(id.data())};
  if (cursor.share.number >= cursor.share.count || cursor.share.count > kOstPortsMax)
    return std::nullopt;
  return cursor;
}

// A version, the chain's verifier, and the words.
inline std::string encodeCursor(uint64_t chainVerifier, const ResyncCursor& cursor) {
  const CursorWords words = wordsOf(cursor);
  std::string bytes(1 + sizeof chainVerifier + sizeof words, '\x01');
  std::memcpy(&bytes[1], &chainVerifier, sizeof chainVerifier);
  std::memcpy(&bytes[1 + sizeof chainVerifier], words.data(), sizeof words);
  return bytes;
}

// Nothing if the bytes are malformed, or have another version or verifier.
inline std::optional<ResyncCursor> decodeCursor(uint64_t chainVerifier, std::string_view bytes) {
  CursorWords words{};
  if (bytes.size() < sizeof words) return std::nullopt;
  std::memcpy(words.data(), &bytes[bytes.size() - sizeof words], sizeof words);
  const auto cursor = cursorOfWords(words);
  return cursor && encodeCursor(chainVerifier, *cursor) == bytes ? cursor : std::nullopt;
}

// The cursor that takes `share` furthest, from those of one member. The head may have had another
// number of workers; their cursors count only as far as all of them reach.
inline std::optional<ResyncCursor> furthestCursor(std::span<const ResyncCursor> cursors,
                                                  WorkerShare share) {
  const auto keepFurther = [](std::optional<ResyncCursor>& best, const ResyncCursor& other) {
    if (!best || std::tie(best->upTo, best->epoch) < std::tie(other.upTo, other.epoch))
      best = other;
  };
  std::optional<ResyncCursor> best;
  std::map<uint32_t, std::map<uint32_t, std::optional<ResyncCursor>>> byCount;
  for (const ResyncCursor& cursor : cursors) {
    if (cursor.share == share) keepFurther(best, cursor);
    if (cursor.share.count != share.count)
      keepFurther(byCount[cursor.share.count][cursor.share.number], cursor);
  }
  for (const auto& [count, workers] : byCount) {
    if (workers.size() != count) continue;
    ResyncCursor common = *workers.begin()->second;
    for (const auto& [number, cursor] : workers) {
      common.upTo = std::min(common.upTo, cursor->upTo);
      common.epoch = std::min(common.epoch, cursor->epoch);
    }
    keepFurther(best, common);
  }
  return best;
}

}  // namespace trainfs::oss
