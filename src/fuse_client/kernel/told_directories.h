// Which directory the kernel takes a name for. It calls that one removed when rmdir(2) or rename(2)
// have removed the name, although another client may have put another one there meanwhile; and what
// it calls removed is empty to it for as long as it remembers it. So the MDS is told which one is
// meant. Any thread.
#pragma once

#include <array>
#include <map>
#include <mutex>
#include <optional>
#include <string_view>
#include <unordered_set>

#include "client/base/striped_mutex.h"
#include "client/cache/entry_names.h"
#include "trainfs/types.h"

namespace trainfs::client {

class ToldDirectories {
 public:
  // The kernel looks a directory's name up again every ten seconds (kDirectoryNameSeconds): what
  // has been pushed out by others was mostly told long ago.
  static constexpr size_t kPlaces = 16 * 1024;
  // For isDirectory(), this many names that lost their place are remembered. A mount point may not
  // be looked up for days.
  static constexpr size_t kDisplacedMax = 1024 * 1024;

  struct Name {
    InodeId parent;
    std::string_view name;
  };

  // The answer to a lookup. kNoInode: the name is no directory's.
  void tell(Name name, InodeId inode);
  // This client has made or removed it: nobody means what it was before.
  void forget(Name name);
  void renamed(Name from, Name to, bool exchange);
  bool isDirectory(Name name);  // false: not known
  InodeId find(Name name);      // kNoInode: not known
  // For who removes the name. kNoInode: any, as it is not known. Nothing, and only once: another
  // caller's lookup was told something new, and this one may still mean the old one; so he is to
  // look it up again (ESTALE).
  std::optional<InodeId> meant(Name name);
  // For messages that need a path while the MDS is down.
  std::map<InodeId, ToldName> names();

 private:
  struct Told {
    size_t name = 0;  // its hash
    InodeId inode;
    bool changed = false;
    ToldName entry = {};
  };
  // These need mutex_.
  void put(const Told& told);
  Told take(size_t hash);
  void displace(size_t hash);

  StripedMutex mutex_;
  std::array<Told, kPlaces> told_;
  std::unordered_set<size_t> displaced_;  // hashes of names
};

}  // namespace trainfs::client
