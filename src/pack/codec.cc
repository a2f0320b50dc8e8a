#include "pack/codec.h"

#include <lz4frame.h>
#include <zstd.h>

#include <algorithm>
#include <array>
#include <memory>

#include "trainfs/base/values.h"

namespace trainfs::tfs::pack {
namespace {

constexpr std::array<std::string_view, 3> kCodecNames{"none", "lz4", "zstd"};
constexpr std::array<std::string_view, 3> kCodecSuffixes{"", ".lz4", ".zst"};
constexpr auto kCompressedExtensions = std::to_array<std::string_view>(
    {"7z",  "aac",  "avi",     "avif", "br",  "bz2",  "flac", "gif", "gz",  "heic", "jp2", "jpeg",
     "jpg", "jxl",  "lz4",     "m4a",  "m4v", "mkv",  "mov",  "mp3", "mp4", "mpeg", "mpg", "ogg",
     "ogv", "opus", "parquet", "png",  "tgz", "webm", "webp", "xz",  "zip", "zst"});

// Each returns the size of its output.
std::optional<size_t> compressLz4(std::string_view data, std::string& frame) {
  LZ4F_preferences_t preferences{};
  preferences.frameInfo.contentSize = data.size();
  frame.resize(LZ4F_compressFrameBound(data.size(), &preferences));
  const size_t bytes =
      LZ4F_compressFrame(frame.data(), frame.size(), data.data(), data.size(), &preferences);
  return LZ4F_isError(bytes) != 0 ? std::nullopt : std::optional(bytes);
}

std::optional<size_t> compressZstd(std::string_view data, std::string& frame) {
  thread_local const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> context(ZSTD_createCCtx(),
                                                                                  ZSTD_freeCCtx);
  if (!context) return std::nullopt;
  frame.resize(ZSTD_compressBound(data.size()));
  const size_t bytes = ZSTD_compressCCtx(context.get(), frame.data(), frame.size(), data.data(),
                                         data.size(), ZSTD_CLEVEL_DEFAULT);
  return ZSTD_isError(bytes) != 0 ? std::nullopt : std::optional(bytes);
}

bool decompressLz4(std::string_view frame, std::string& data) {
  LZ4F_dctx* context = nullptr;
  if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)) != 0) return false;
  size_t produced = data.size(), consumed = frame.size();
  // NOLINTNEXTLINE(bugprone-suspicious-stringview-data-usage): `consumed` is the length
  const size_t left = LZ4F_decompress(context, data.data(), &produced, frame.data(), &consumed, {});
  LZ4F_freeDecompressionContext(context);
  return left == 0 && produced == data.size() && consumed == frame.size();
}

}  // namespace

std::string_view codecName(Codec codec) {
  return kCodecNames.at(static_cast<size_t>(codec));
}

std::optional<Codec> codecNamed(std::string_view name) {
  const auto* found = std::ranges::find(kCodecNames, name);
  if (found == kCodecNames.end()) return std::nullopt;
  return static_cast<Codec>(found - kCodecNames.begin());
}

std::string_view withoutCompressedSuffix(std::string_view lowerName) {
  for (const std::string_view suffix : {".gz", ".zst", ".zstd", ".xz", ".bz2", ".lz4", ".zip"})
    if (lowerName.ends_with(suffix)) lowerName.remove_suffix(suffix.size());
  return lowerName;
}

std::string_view codecSuffix(Codec codec) {
  return kCodecSuffixes.at(static_cast<size_t>(codec));
}

bool isWorthCompressing(std::string_view fileName) {
  const std::string extension = lowerCase(fileName.substr(fileName.rfind('.') + 1));
  return std::ranges::count(kCompressedExtensions, extension) == 0;
}

std::optional<std::string> compress(Codec codec, std::string_view data) {
  if (codec == Codec::kNone || data.size() > kCompressedFileBytesMax) return std::nullopt;
  std::string frame;
  const auto bytes = (codec == Codec::kLz4 ? compressLz4 : compressZstd)(data, frame);
  if (!bytes || *bytes > kCompressedFileBytesMax) return std::nullopt;
  frame.resize(*bytes);
  return frame;
}

std::optional<std::string> decompress(Codec codec, std::string_view frame, size_t sizeBytes) {
  if (sizeBytes > kCompressedFileBytesMax) return std::nullopt;
  std::string data(sizeBytes, '\0');
  const bool isWhole =
      codec == Codec::kLz4
          ? decompressLz4(frame, data)
          : ZSTD_decompress(data.data(), data.size(), frame.data(), frame.size()) == sizeBytes;
  return isWhole ? std::optional(std::move(data)) : std::nullopt;
}

}  // namespace trainfs::tfs::pack
