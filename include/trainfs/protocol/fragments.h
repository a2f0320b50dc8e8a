// The fragments of an erasure-coded object: their IDs, lengths and contents. Pure.
// docs/formats/parity.md describes the format.
//
// The object is cut into units, which are dealt over the data fragments; one unit of each makes a
// row. The last row is filled up with zeros. A parity fragment has the parity of each row, and then
// a table with the checksum of each block of each data fragment.
#pragma once

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "trainfs/types.h"

namespace trainfs {

inline constexpr uint64_t kParityUnitBytes = kMiB;
// Smaller files stay replicated.
inline constexpr uint64_t kEncodedFileBytesMin = 16 * kMiB;
// The codes that users can choose. The formats allow every valid one.
inline constexpr std::array<ParityCode, 2> kOfferedCodes = {{{4, 2}, {6, 3}}};

constexpr bool isOffered(ParityCode code) {
  return std::ranges::find(kOfferedCodes, code) != kOfferedCodes.end();
}

// "4+2".
inline std::string codeName(ParityCode code) {
  return std::to_string(code.data) + "+" + std::to_string(code.parity);
}

// Nothing unless the text names a valid code.
inline std::optional<ParityCode> parseCode(std::string_view text) {
  ParityCode code;
  const char* const end = text.data() + text.size();
  const auto data = std::from_chars(text.data(), end, code.data);  // NOLINT(*-stringview-data-*)
  if (data.ec != std::errc() || data.ptr == end || *data.ptr != '+') return std::nullopt;
  const auto parity = std::from_chars(data.ptr + 1, end, code.parity);
  if (parity.ec != std::errc() || parity.ptr != end || !code.isValid()) return std::nullopt;
  return code;
}

// A fragment's ID is that of its object, with its number plus one above the stripe. A member thus
// never takes one fragment for another.
inline constexpr unsigned kFragmentShift = 16;
static_assert(kStripesMax < 1U << kFragmentShift);

constexpr ObjectId wholeObject(ObjectId id) {
  id.stripe &= (1U << kFragmentShift) - 1;
  return id;
}
constexpr ObjectId fragmentId(ObjectId object, uint32_t fragment) {
  object.stripe = wholeObject(object).stripe | ((fragment + 1) << kFragmentShift);
  return object;
}
// Nothing if the ID is that of a whole object.
constexpr std::optional<uint32_t> fragmentOf(const ObjectId& id) {
  if (id.stripe >> kFragmentShift == 0) return std::nullopt;
  return (id.stripe >> kFragmentShift) - 1;
}

// Where the bytes of one encoded object are. It has at least one row, even if it is empty.
class FragmentShape {
 public:
  static constexpr FragmentShape ofObject(ParityCode code, uint64_t objectBytes) {
    const uint64_t rowBytes = code.data * kParityUnitBytes;
    return {code, objectBytes == 0 ? 1 : ((objectBytes - 1) / rowBytes) + 1};
  }
  // Nothing if that fragment cannot have this length.
  static constexpr std::optional<FragmentShape> ofFragment(ParityCode code, uint32_t fragment,
                                                           uint64_t lengthBytes) {
    const uint64_t perRow = FragmentShape(code, 1).lengthBytes(fragment);
    if (lengthBytes == 0 || lengthBytes % perRow != 0) return std::nullopt;
    return FragmentShape(code, lengthBytes / perRow);
  }

  constexpr ParityCode code() const { return code_; }
  constexpr uint64_t rows() const { return rows_; }
  // Of each fragment, without a table.
  constexpr uint64_t bodyBytes() const { return rows_ * kParityUnitBytes; }
  constexpr uint64_t blocks() const { return bodyBytes() / kBlockBytes; }
  // The exact length. A fragment with any other is lost.
  constexpr uint64_t lengthBytes(uint32_t fragment) const {
    return fragment < code_.data ? bodyBytes() : tableOffset(blocks());
  }
  // In a parity fragment: the checksums of that block of all data fragments, in their order. Each
  // is a little-endian parity::contentChecksum().
  constexpr uint64_t tableOffset(uint64_t block) const {
    return bodyBytes() + (block * code_.data * sizeof(uint64_t));
  }

  struct Place {
    uint32_t fragment = 0;
    uint64_t offsetBytes = 0;
  };
  // The object continues there up to the next multiple of kParityUnitBytes.
  constexpr Place placeOf(uint64_t objectOffsetBytes) const {
    const uint64_t unit = objectOffsetBytes / kParityUnitBytes;
    return {.fragment = static_cast<uint32_t>(unit % code_.data),
            .offsetBytes =
                (unit / code_.data * kParityUnitBytes) + (objectOffsetBytes % kParityUnitBytes)};
  }
  constexpr uint64_t objectOffset(Place place) const {
    const uint64_t unit = (place.offsetBytes / kParityUnitBytes * code_.data) + place.fragment;
    return (unit * kParityUnitBytes) + (place.offsetBytes % kParityUnitBytes);
  }

  friend bool operator==(const FragmentShape&, const FragmentShape&) = default;

 private:
  constexpr FragmentShape(ParityCode code, uint64_t rows) : code_(code), rows_(rows) {}

  ParityCode code_;
  uint64_t rows_;
};

}  // namespace trainfs
