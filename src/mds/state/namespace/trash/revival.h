// Brings an inode back from the trash. It gets a new number, and a file shares the objects of the
// old one as a clone does. See docs/design/trash.md.
#pragma once

#include <cstdint>
#include <optional>

#include "mds/state/model/command.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/inode_acls.h"
#include "mds/state/store/store.h"
#include "trainfs/result.h"

namespace trainfs::mds {

// What has become of an inode. For a file that was restored, this describes the new one.
struct RestoreSource {
  InodeRecord record;      // a directory's has its stripes
  Xattrs acls;             // of a directory
  bool isLinked = false;   // it exists, and has a name
  bool isOpen = false;     // it has none, but a process has it open
  bool isWritten = false;  // for writing
  uint32_t references = 0;
  uint64_t lastRemoval = 0;
  bool wasRestored = false;  // `record` is not that of the file that was asked for
  TrashActor restorer;
  InodeId restoredAs;  // of a directory

  InodeId inode() const { return record.attributes.inode; }
};
// Nothing: it has expired, or is not this MDT's.
std::optional<RestoreSource> findRestoreSource(const View& view, InodeId inode);

// The new inode, apart from its layout.
InodeRecord revivedRecord(const InodeRecord& source, const RevivalPart& part, Time now);
// ESTALE: the source is gone or being written, or is a file with a name. EDQUOT, EMLINK.
Status checkRevival(const View& view, const RevivalPart& part, Time now);
// The caller adds the directory entry.
void revive(Txn& txn, const RevivalPart& part, Time now);

}  // namespace trainfs::mds
