// The last rows of the chain table that an OST has got, in the file index/chains. An MDT0 that was
// recovered from a checkpoint learns from them who serves each chain. docs/formats/ost.md.
// Belongs to the control thread.
#pragma once

#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/protocol/chain.h"

namespace trainfs::oss {

using EncodedRows = std::map<ChainId, std::string>;
std::string encodeKnownRows(const EncodedRows& rows);
// Nothing: the bytes are corrupt or of another version.
std::optional<EncodedRows> decodeKnownRows(std::string_view bytes);

class KnownRows {
 public:
  // `directory`: of the target; empty: nothing is stored.
  explicit KnownRows(const std::string& directory);

  const EncodedRows& rows() const { return rows_; }
  // Another thread writes the file, so that a slow disk does not hold up the OST's lease.
  void update(const std::vector<ChainRow>& rows);

 private:
  void writeAll();

  const std::string path_;
  EncodedRows rows_;
  std::mutex mutex_;
  std::optional<std::string> unwritten_;
  bool isWriting_ = false;
  std::future<void> writer_;  // last: its destructor waits for it
};

}  // namespace trainfs::oss
