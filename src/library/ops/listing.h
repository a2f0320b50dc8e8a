// Reads the entries of a directory.
#pragma once

#include <memory>
#include <span>

#include "client/ops/directory_reader.h"
#include "library/ops/call.h"
#include "trainfs.h"

namespace trainfs::library {

// An open directory. It must be destroyed before the session ends. One thread at a time.
class Listing {
 public:
  Listing(Client& client, InodeId directory, bool withStat);
  ~Listing() { reader_->close(); }
  Listing(const Listing&) = delete;
  Listing& operator=(const Listing&) = delete;

  // Fills in entries that follow `cookie`, and advances it. 0: the end.
  Task<Result<size_t>> read(Call& call, uint64_t& cookie, std::span<trainfs_dirent> entries);

 private:
  const InodeId directory_;
  const bool withStat_;
  const std::shared_ptr<client::ops::DirectoryReader> reader_;
};

// The directory at `path`, if the user may list it.
Task<Result<InodeId>> findListable(Call& call, std::string path, bool withStat);

}  // namespace trainfs::library
