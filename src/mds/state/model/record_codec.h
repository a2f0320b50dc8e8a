// Stored records that begin with a version byte. A function that passes the fields of a record to a
// codec, in the order of the bytes, serves for both encoding and decoding. docs/formats/mdt.md has
// the formats. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "striping/layout_record.h"
#include "trainfs/base/codec.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// Ignores const, which a field has while it is encoded.
template <typename Given, typename... Types>
concept OneOf = (std::is_same_v<std::remove_const_t<Given>, Types> || ...);

inline constexpr size_t kStoredStringBytesMax = 4 * kMiB;

// Limits are checked only when decoding. A decoder never throws: check finished() at the end.
template <typename Stream>
class RecordCodec {
 public:
  explicit RecordCodec(uint8_t version) : version_(version) { code(version_); }      // encodes
  explicit RecordCodec(std::string_view bytes) : stream_(bytes) { code(version_); }  // decodes

  uint8_t version() const { return version_; }
  std::string take() { return stream_.take(); }
  bool finished() const { return stream_.finished(); }

  void operator()(auto&... values) { (code(values), ...); }
  // In an older record these keep their defaults.
  void since(uint8_t version, auto&... values) {
    if (version_ >= version) (code(values), ...);
  }
  void require(bool isValid) {
    if constexpr (kDecodes)
      if (!isValid) stream_.fail();
  }

  // A bool whose byte must be 0 or 1.
  void flag(auto& value) { require(number<uint8_t>(value) <= 1); }
  void text(auto& value, size_t bytesMax) {
    if constexpr (kDecodes)
      value = stream_.getString(bytesMax);
    else
      stream_.putString(value);
  }
  // A count of 32 bits, or of 16 bits, and then the elements.
  void list(auto& all, size_t most, auto each) { counted<uint32_t>(all, most, each); }
  void shortList(auto& all, size_t most, auto each) { counted<uint16_t>(all, most, each); }

 private:
  static constexpr bool kDecodes = std::is_same_v<Stream, Reader>;

  template <typename T>
  void code(T& value) {
    if constexpr (OneOf<T, bool> || std::is_enum_v<T>)
      number<uint8_t>(value);
    else if constexpr (std::is_integral_v<T>)
      number<std::remove_const_t<T>>(value);
    else if constexpr (OneOf<T, InodeId, SessionId, ChainId>)
      code(value.value);
    else if constexpr (OneOf<T, Time>)
      (*this)(value.seconds, value.nanoseconds);
    else if constexpr (OneOf<T, std::string>)
      text(value, kStoredStringBytesMax);
    else if constexpr (OneOf<T, Layout>)
      layout(value);
    else if constexpr (requires { value.second; })
      (*this)(value.first, value.second);
    else if constexpr (requires { value.begin(); })
      list(value, SIZE_MAX, [&](auto& element) { code(element); });
    else
      fields(*this, value);  // the user of the codec defines it in this namespace
  }

  template <typename Stored, typename T>
  Stored number(T& value) {
    static_assert(sizeof(T) == sizeof(Stored));
    if constexpr (kDecodes) {
      const auto stored = stream_.template get<Stored>();
      value = static_cast<T>(stored);
      return stored;
    } else {
      stream_.put(static_cast<Stored>(value));
      return static_cast<Stored>(value);
    }
  }

  void layout(const Layout& value) { stream_.putString(striping::encodeLayout(value)); }
  void layout(Layout& value)
    requires kDecodes
  {
    auto decoded = striping::decodeLayout(stream_.getString(kStoredStringBytesMax));
    require(decoded.ok());
    if (decoded) value = *std::move(decoded);
  }

  template <typename Count>
  void counted(auto& all, size_t most, auto each) {
    auto count = static_cast<Count>(all.size());
    code(count);
    require(count <= most);
    if constexpr (kDecodes)
      for (; count > 0 && stream_.ok(); --count) each(all.emplace_back());
    else
      for (const auto& element : all) each(element);
  }

  Stream stream_;
  uint8_t version_ = 0;
};

using RecordEncoder = RecordCodec<Writer>;
using RecordDecoder = RecordCodec<Reader>;

}  // namespace trainfs::mds
