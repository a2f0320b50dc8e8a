// From an inode back to its names. The place of one name is in the inode record; every further one
// (hard links) has a key of its own. Kept by the operations that make, move and remove entries, in
// the same transaction; read on snapshots.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/store/store.h"
#include "trainfs/protocol/inode_names.h"
#include "trainfs/result.h"

namespace trainfs::mds {

// ---- for the operations; the caller stores the record afterwards ----

// An entry names the inode now, and one of its links is counted for it.
void addName(Txn& txn, InodeRecord& record, const NamePlace& at);
// To be called before the link is taken away.
void dropName(Txn& txn, InodeRecord& record, const NamePlace& at);
void moveName(Txn& txn, InodeRecord& record, const NamePlace& from, const NamePlace& to);
// Whether one of its names is there, as the inode knows.
bool hasName(const View& view, const InodeRecord& record, const NamePlace& at);
// In a damaged store: those that no entry has.
void dropWrongNames(Txn& txn, InodeRecord& record);

// ---- for the server ----

// The directory by whose delegation an inode may be kept when nobody says by which name it was
// found: its first, if names of that are in this MDT, or none.
InodeId coveringDirectory(const View& view, const InodeRecord& record);
// All by whose delegations it may be, each once; itself, too, if it has no names, or some that
// other MDTs may have.
std::vector<InodeId> directoriesOf(const View& view, InodeId inode);

inline constexpr size_t kNamesPageBytesMax = 32 * kKiB;  // of names and paths: the page is full
inline constexpr size_t kPathBytesMax = 16 * kKiB;

// The way from `root` to an entry, as far as this MDT has it.
struct Way {
  // A cookie of no place: it stands for the entry of the directory itself, wherever that is.
  static constexpr uint64_t kDirectoryItself = 0;
  std::string name, path;
  // Another MDT's entry, from which this way comes down; it may be the one that was asked for.
  struct Above {
    NamePlace at;
    uint16_t mdt = 0;
  };
  std::optional<Above> above;
};
// ENOENT: no such entry. EXDEV: it is not below the root.
Result<Way> wayTo(const View& view, InodeId root, const NamePlace& at);

struct FoundNames {
  NamesPage page;
  std::vector<std::optional<Way::Above>> above;  // of each name; see Way
};
// The names of an inode that are below `root` (itself is "/", without parent and name). A page may
// be empty before the end. What is renamed between two pages may be missed or seen twice. ESTALE:
// no such inode, or it has no names any more.
Result<FoundNames> namesOf(const View& view, InodeId inode, InodeId root, NameCursor after);

}  // namespace trainfs::mds
