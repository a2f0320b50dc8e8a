// Returns the current attributes of an inode, including what this client has written. The answer
// comes at once if the cached attributes are valid. Thread-safe.
#pragma once

#include "client/cache/attribute_view.h"
#include "client/file/io/file_reports.h"

namespace trainfs::client {

class FileAttributes {
 public:
  FileAttributes(IoContext& io, FileReports& reports) : io_(io), reports_(reports) {}

  void get(InodePtr inode, Answer<Inodes::Taken> answer);
  auto get(const InodePtr& inode) {
    return awaitCallback<Result<Inodes::Taken>>(
        [this, inode](auto done) { get(inode, std::move(done)); });
  }
  // True: get() would answer from the cache.
  bool areValid(Inode& inode) const { return AttributeView(inode).hasValidSize(io_.coherence); }
  // Does not wait for an OST that is down: the result may be `estimated`.
  void getOrEstimate(InodePtr inode, Answer<Inodes::Taken> answer);
  // The same, but a removed inode has its last attributes, with no links. The MDS does not know
  // that a working directory or an O_PATH descriptor still refers to it.
  void getForStat(InodePtr inode, Answer<Inodes::Taken> answer);

 private:
  void ask(const InodePtr& inode, bool mayEstimate, uint32_t reportsLeft,
           Answer<Inodes::Taken> answer);

  IoContext& io_;
  FileReports& reports_;
};

}  // namespace trainfs::client
