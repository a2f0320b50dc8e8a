// How names enter the trash and leave it. See docs/design/trash.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "mds/state/model/command.h"
#include "mds/state/model/records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// ---- reading; a corrupt record counts as none ----

std::optional<RemovedName> findRemovedName(const View& view, const RemovedNameId& id);
bool hasRemovedNames(const View& view, InodeId directory);
// Those of a directory that exists, or of its closing record. Nothing: this MDT has neither.
std::optional<RemovalNotes> removalNotesOf(const View& view, InodeId directory);
// What a record adds to the usage of its remover.
TrashUsage usageOfRemovedName(const RemovedNameId& id, const RemovedName& name);

// ---- entering ----

// What the trash does about a name that the command removes. Nothing: it takes no notice.
// `isNeeded`: it is a directory in which the trash may have names.
std::optional<RemovalPart> planKeeping(const Command& command, InodeId directory,
                                       const std::string& name, const Attributes& victim,
                                       bool isNeeded);

// What an MDT has of a removal. Its records must still be as they were before.
struct RemovalRoles {
  bool hasName = false, hasInode = false;
  bool hasEntries = false;  // of the removed directory
};
void keepRemoval(Txn& txn, RemovalPart part, RemovalRoles roles);

// Both steps, for a name and an inode of this MDT. Call it before changing either.
void keepRemovedName(Txn& txn, const Command& command, InodeId directory, const std::string& name,
                     const InodeRecord& victim);

// ---- leaving; a record that is not there is fine ----

enum class Leaving : uint8_t {
  kRestored,
  kPurged,     // its directory notes that it is missing
  kDestroyed,  // likewise, and an inode that is gone leaves although other names refer to it
};
void eraseRemovedName(Txn& txn, const RemovedNameId& id, Leaving why);
void markRestored(Txn& txn, const RemovedNameId& id);

}  // namespace trainfs::mds
