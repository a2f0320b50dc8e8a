// Writes one shard. Failures are thrown as Failure.
#pragma once

#include <string>
#include <vector>

#include "pack/files.h"
#include "pack/plan.h"
#include "pack/workers.h"

namespace trainfs::tfs::pack {

class TarWriter {
 public:
  explicit TarWriter(const std::string& path);  // the file must exist

  uint64_t size() const { return sizeBytes_; }
  const std::string& path() const { return file_.path(); }

  void append(std::string_view data);
  void pad() { append(std::string(paddedSize(sizeBytes_) - sizeBytes_, '\0')); }
  void finish();

 private:
  File file_;
  std::string buffer_;
  uint64_t sizeBytes_ = 0;
};

// Compresses the content with the member's codec, if it fits. Returns the member with its offset,
// sizes and checksum.
Member appendMember(Member member, std::string_view content, TarWriter& tar);

// Compresses a few files of each type, to predict the sizes of all.
SizeEstimate estimateSizes(const std::string& source, const std::vector<SourceFile>& files,
                           Codec codec);

// The partial tar files must exist. The index is written last, and marks the shard as finished.
// Returns the size of the tar files.
uint64_t writeShard(const std::string& source, const std::string& target, const PlannedShard& shard,
                    Codec codec, Workers& workers);
// The end of writeShard(): syncs and renames the tar files, adds them to `index`, and writes that.
uint64_t finishShard(const std::string& target, const PlannedShard& shard,
                     std::vector<TarWriter>& tars, ShardIndex& index);

// Warns of each type that only some of its members have with the suffix of the codec.
void warnOfMixedCompression(const Plan& plan, Codec codec, const Workers& workers);
std::string mixedCompressionText(const std::string& plainMember);

}  // namespace trainfs::tfs::pack
