// The checksum that HDFS with its default settings gives a file: the MD5 of each block's MD5 of the
// CRC32Cs of its chunks. DistCp compares it between file systems. Pure; for one thread at a time.
#pragma once

#include <openssl/types.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace trainfs::gateway {

// Programs split their input by blocks, and a stripe would make the pieces too small.
constexpr uint64_t kReportedBlockBytes = 128 << 20;
constexpr uint64_t kCrcChunkBytes = 512;

// Its memory does not grow with the file. It throws RemoteError if OpenSSL provides no MD5.
class HdfsChecksum {
 public:
  struct Value {
    std::string algorithm, hex;
  };

  // Only the last piece of a file may end within a chunk.
  void add(std::string_view piece);
  Value finish();  // once

 private:
  class Md5 {
   public:
    Md5();
    void add(std::string_view bytes);
    std::string finish();

   private:
    std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> context_;
  };

  void finishBlock();

  Md5 block_, file_;
  uint64_t lengthBytes_ = 0, blocks_ = 0;
};

}  // namespace trainfs::gateway
