// The values that MDTs exchange to plan and commit a cross-MDT transaction (mdt_peer.capnp).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "mds/state/model/command.h"
#include "mds/state/model/quota_record.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/names.h"
#include "trainfs/result.h"

namespace trainfs::mds {

struct SeenName {
  uint16_t mdt =
      0;  // that has the name, or would get it; if it is another one, that one is to be asked
  InodeRecord directory;
  std::optional<EntryRecord> entry;
  uint64_t place = 0;  // the cookie that it has, or would get
};
struct SeenInode {
  InodeRecord record;
  bool empty = false;                                     // a directory without names in that MDT
  std::vector<std::pair<std::string, std::string>> acls;  // of a directory
};
struct SeenNames {
  InodeRecord directory;                                     // as that MDT has it
  std::vector<std::pair<std::string, std::string>> entries;  // as the store has them
  uint64_t end = 0;  // these are all whose hashes come before this one
};
struct Ascent {
  bool found = false;  // below it, or the same
  InodeId above;       // where another MDT goes on; kNoInode: that was the root
};
struct NamedInode {
  NamePlace at;
  InodeId inode;
};
enum class Fate : uint8_t { kOpen, kDecided, kDropped };  // as in mdt_peer.capnp

}  // namespace trainfs::mds
