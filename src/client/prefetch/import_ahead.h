// Prefetches for a Python process that imports a package. Such a process looks up several absent
// names, and then reads the package's compiled modules one after another. Its first lookup is
// always of a name like "__init__.cpython-311-x86_64-linux-gnu.so". After that one, this class
// lists the package and its __pycache__, and names the modules of that version to SmallFiles.
// Thread-safe; no caller waits.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "client/cache/coherence.h"
#include "client/cache/inodes.h"
#include "client/mds/mds_client.h"
#include "client/prefetch/read_ahead.h"
#include "client/prefetch/small_files.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class ImportAhead {
 public:
  // Some packages import few of their modules. So unread modules may take only this much, plus a
  // share of those that were read since the last tick().
  static constexpr uint64_t kUnreadBytesLeast = 2 * kMiB, kUnreadBytesMax = 16 * kMiB;

  ImportAhead(MdsClient& mds, Inodes& inodes, Coherence& coherence, const ReadAhead& readAhead,
              SmallFiles& files)
      : mds_(mds), inodes_(inodes), coherence_(coherence), readAhead_(readAhead), files_(files) {}

  // The entry table lacks the name, and the caller is about to send the lookup to the MDS.
  void missed(InodeId directory, std::string_view name);
  void tick();  // every few seconds

 private:
  static constexpr uint32_t kPageEntries = 256;
  static constexpr size_t kPackagesPerTickMax = 1024;
  static constexpr uint64_t kReadShare = 4;

  void list(InodeId directory, std::function<void(const DirPage&)> next);
  std::vector<InodeId> chooseModules(const DirPage& page, std::string_view suffix);

  MdsClient& mds_;
  Inodes& inodes_;
  Coherence& coherence_;
  const ReadAhead& readAhead_;
  SmallFiles& files_;
  Mutex mutex_;                                              // before the locks of ReadAhead
  std::unordered_set<InodeId> packages_ GUARDED_BY(mutex_);  // listed since the last tick()
  std::unordered_map<InodeId, uint64_t> unread_ GUARDED_BY(mutex_);  // their counted bytes
  uint64_t readBytes_ GUARDED_BY(mutex_) = 0;
};

}  // namespace trainfs::client
