// Who looks up one name of a directory after another gets the next ones without a question to the
// MDS: pages of the directory are fetched meanwhile, as for a listing, and their names answer later
// lookups. The more was looked up, the more is fetched. Any thread; nobody waits.
//
// A name is what the MDS said when its page was asked for. It is not used any more when something
// in the directory has changed since, by this client or by others (Inode::changedAt).
//
// Where files are opened whose data is on the MDT, it comes along: until they are read, or as long
// as there is room for it.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>

#include "client/cache/coherence.h"
#include "client/cache/inodes.h"
#include "client/mds/mds_client.h"

namespace trainfs::client {

class NamesAhead {
 public:
  NamesAhead(MdsClient& mds, Inodes& inodes, Coherence& coherence)
      : mds_(mds), inodes_(inodes), coherence_(coherence) {}

  struct Name {
    Node node;  // of no directory
    Instant askedAt = 0;
  };
  // Once each: the kernel keeps the name then.
  std::optional<Name> take(InodeId directory, const std::string& name);
  std::optional<Name> peek(InodeId directory, const std::string& name);  // it stays
  // The MDS was asked for a name that is there.
  void lookedUp(InodeId directory);
  // A file of that directory is opened that has its data on the MDT.
  void openedOnMdt(InodeId directory);
  // Forgets directories where nothing was looked up since the last time. Now and then.
  void dropIdle();

 private:
  static constexpr uint32_t kLookupsLeast = 4, kLookupsMost = 1024;  // before each page
  static constexpr uint32_t kPageEntriesFirst = 128, kPageEntriesMax = 1024;
  static constexpr size_t kNamesMax = 64 * 1024, kDirectoriesMax = 4096;
  static constexpr size_t kDataBytesMax = 64 * kMiB;

  struct Directory {
    bool recent = true, fetching = false, withData = false;
    uint32_t lookups = 0, lookupsWanted = kLookupsLeast;
    uint32_t pageEntries = kPageEntriesFirst;
    uint64_t next = 0;  // cookie of the last name fetched
    std::unordered_map<std::string, Name> names;
  };
  void fetched(InodeId id, Instant askedAt, Result<DirPage> page);
  std::shared_ptr<const std::string> counted(std::string data);

  MdsClient& mds_;
  Inodes& inodes_;
  Coherence& coherence_;
  std::mutex mutex_;
  std::unordered_map<InodeId, Directory> directories_;
  size_t size_ = 0;  // names of all
  // Of data that is here, or with inodes that have not been read yet.
  std::shared_ptr<std::atomic<size_t>> dataBytes_ = std::make_shared<std::atomic<size_t>>(0);
};

}  // namespace trainfs::client
