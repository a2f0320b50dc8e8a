// Prefetches the next small files for a process that reads those of a directory in order. It passes
// all reads on to EpochAhead, which needs no order. Thread-safe; no caller waits.
//
// It follows reads instead of opens, because an opened file may be in the kernel's cache. Names are
// only hints here, and may be stale.
#pragma once

#include <list>
#include <optional>

#include "client/base/strand.h"
#include "client/cache/inodes.h"
#include "client/mds/mds_client.h"
#include "client/prefetch/epoch_ahead.h"
#include "client/prefetch/file_order.h"
#include "client/prefetch/names_ahead.h"
#include "client/prefetch/read_ahead.h"
#include "client/prefetch/small_files.h"

namespace trainfs::client {

class OpenAhead {
 public:
  OpenAhead(MdsClient& mds, Inodes& inodes, NamesAhead& names, ReadAhead& data,
            SmallFiles& smallFiles)
      : mds_(mds),
        inodes_(inodes),
        names_(names),
        data_(data),
        smallFiles_(smallFiles),
        epoch_(inodes, smallFiles) {}

  void read(Inode& inode, size_t bytes);  // a file counts once all of it is read
  // Forgets directories where nothing was read since the last time. Now and then.
  void dropIdle();

 private:
  static constexpr uint64_t kSmallBytesMax = 4 * kMiB;
  static constexpr size_t kDirectoriesMax = 8, kReadsUntilUnused = 256;
  // A directory is listed only as long as files are read there.
  static constexpr size_t kReadsPerPage = 8;
  // A client that reads a smaller share of the directory does not list it at all.
  static constexpr size_t kUnknownNamesPerRead = 16;
  static constexpr uint32_t kPageNames = 4096, kPagesMax = 16;  // others are not read ahead

  struct Directory {
    InodeId id;
    uint64_t usedAt = 0;  // by reads_
    bool listing = false;
    size_t reads = 0, pages = 0;
    uint64_t cookie = 0;  // of the last name listed
    std::vector<FileOrder::File> files = {};
    std::optional<FileOrder> order = {};  // of these, once all are there
  };
  // These run on the strand.
  Directory* use(InodeId id);  // null: there is no room
  void noteRead(InodeId id, InodeId file, size_t unknownEntries, Strand::FollowUps& followUps);
  void listed(InodeId id, uint64_t after, const Result<DirPage>& page);

  void list(InodeId id, uint64_t after);
  void open(InodeId file);

  MdsClient& mds_;
  Inodes& inodes_;
  NamesAhead& names_;
  ReadAhead& data_;
  SmallFiles& smallFiles_;
  Strand strand_;  // guards all that follows; patterns show only in the order of all reads
  EpochAhead epoch_;
  std::list<Directory> directories_;  // the last one used comes first
  uint64_t reads_ = 0, droppedAt_ = 0;
};

}  // namespace trainfs::client
