// Compression of single files, as standard LZ4 and Zstandard frames. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace trainfs::tfs::pack {

enum class Codec : uint8_t { kNone, kLz4, kZstd };

// Larger files are stored as they are, which bounds the memory of writers and readers.
inline constexpr uint64_t kCompressedFileBytesMax = 64 << 20;

std::string_view codecName(Codec codec);
std::optional<Codec> codecNamed(std::string_view name);
std::string_view codecSuffix(Codec codec);  // "", ".lz4" or ".zst"
// Removes the suffix of any common compressed format, also of one that tfs cannot read.
std::string_view withoutCompressedSuffix(std::string_view lowerName);

// False for media and archives that are compressed already.
bool isWorthCompressing(std::string_view fileName);

// Nothing: there is no codec, or the data or its frame exceeds kCompressedFileBytesMax. A frame
// that saves nothing is returned too, so that all members of a type have one suffix.
std::optional<std::string> compress(Codec codec, std::string_view data);
// Nothing: it is not a frame of exactly `sizeBytes`.
std::optional<std::string> decompress(Codec codec, std::string_view frame, size_t sizeBytes);

}  // namespace trainfs::tfs::pack
