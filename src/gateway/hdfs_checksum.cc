#include "gateway/hdfs_checksum.h"

#include <endian.h>
#include <kj/debug.h>
#include <openssl/evp.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <utility>

#include "gateway/request.h"

namespace trainfs::gateway {
namespace {

constexpr size_t kMd5Bytes = 16;

// Table N has the remainder of each byte that N zero bytes follow.
constexpr auto kCrcTables = [] {
  constexpr uint32_t kCastagnoli = 0x82f63b78;
  std::array<std::array<uint32_t, 256>, sizeof(uint64_t)> tables{};
  for (uint32_t byte = 0; byte < 256; ++byte) {
    uint32_t remainder = byte;
    for (auto& table : tables) {
      for (int bit = 0; bit < 8; ++bit)
        remainder = (remainder >> 1) ^ ((remainder & 1) * kCastagnoli);
      table[byte] = remainder;
    }
  }
  return tables;
}();

uint32_t crc32c(std::string_view bytes) {
  uint32_t crc = UINT32_MAX;
  for (uint64_t word = 0; bytes.size() >= sizeof word; bytes.remove_prefix(sizeof word)) {
    std::memcpy(&word, bytes.data(), sizeof word);
    word = le64toh(word) ^ std::exchange(crc, 0);
#pragma GCC unroll 8
    for (size_t i = 0; i < sizeof word; ++i) crc ^= kCrcTables[7 - i][(word >> (8 * i)) & 0xff];
  }
  for (const char byte : bytes)
    crc = (crc >> 8) ^ kCrcTables[0][(crc ^ static_cast<uint8_t>(byte)) & 0xff];
  return ~crc;
}

void requireMd5(bool hasSucceeded) {
  if (!hasSucceeded)
    throw RemoteError(400, "java.lang.UnsupportedOperationException",
                      "GETFILECHECKSUM needs MD5; enable it in OpenSSL on the gateway's node");
}

}  // namespace

HdfsChecksum::Md5::Md5() : context_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {
  requireMd5(context_ && EVP_DigestInit_ex(context_.get(), EVP_md5(), nullptr) == 1);
}

void HdfsChecksum::Md5::add(std::string_view bytes) {
  requireMd5(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1);
}

std::string HdfsChecksum::Md5::finish() {
  std::array<unsigned char, kMd5Bytes> digest{};
  requireMd5(EVP_DigestFinal_ex(context_.get(), digest.data(), nullptr) == 1);
  return {digest.begin(), digest.end()};
}

void HdfsChecksum::add(std::string_view piece) {
  KJ_REQUIRE(lengthBytes_ % kCrcChunkBytes == 0, "data after an incomplete chunk");
  while (!piece.empty()) {
    const std::string_view chunk = piece.substr(0, kCrcChunkBytes);
    const auto crc = std::bit_cast<std::array<char, sizeof(uint32_t)>>(htobe32(crc32c(chunk)));
    block_.add({crc.data(), crc.size()});
    piece.remove_prefix(chunk.size());
    lengthBytes_ += chunk.size();
    if (lengthBytes_ % kReportedBlockBytes == 0) finishBlock();
  }
}

void HdfsChecksum::finishBlock() {
  file_.add(std::exchange(block_, Md5()).finish());
  ++blocks_;
}

HdfsChecksum::Value HdfsChecksum::finish() {
  if (lengthBytes_ % kReportedBlockBytes != 0) finishBlock();
  // HDFS also hashes the unused part of a buffer that starts at two MD5s and grows by doubling.
  const std::string zeros(kMd5Bytes, '\0');
  for (uint64_t slot = blocks_; slot < std::bit_ceil(std::max<uint64_t>(blocks_, 2)); ++slot)
    file_.add(zeros);
  // It reports no block size for a single block, and no chunk size or CRC32C for an empty file.
  const uint64_t chunksPerBlock = blocks_ > 1 ? kReportedBlockBytes / kCrcChunkBytes : 0;
  const uint64_t chunkBytes = blocks_ > 0 ? kCrcChunkBytes : 0;
  const char* crcName = blocks_ > 0 ? "CRC32C" : "CRC32";
  Value value{.algorithm = fmt::format("MD5-of-{}MD5-of-{}{}", chunksPerBlock, chunkBytes, crcName),
              .hex = fmt::format("{:08x}{:016x}", chunkBytes, chunksPerBlock)};
  for (const char byte : file_.finish())
    value.hex += fmt::format("{:02x}", static_cast<uint8_t>(byte));
  return value;
}

}  // namespace trainfs::gateway
