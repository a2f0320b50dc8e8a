// Functions that read the records which the event loop is about to read, and discard them. Readers
// runs them to find or load missing pages. They affect only speed: the loop waits for a page that
// they omit. Any thread.
#pragma once

#include <string>
#include <vector>

#include "mds/state/model/command.h"
#include "mds/state/namespace/paged_scan.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// With its names, extended attributes and writers.
void touchInode(const View& view, InodeId inode);
// Also its access time, which a reply with its attributes needs.
void touchNode(const View& view, InodeId inode);
void touchInodes(const View& view, const std::vector<InodeId>& inodes);
// The inode, and the directories above it on this MDT.
void touchPath(const View& view, InodeId inode);
// The entries and inodes that it names.
void touchOperation(const View& view, const Operation& op);
void touchBatch(const View& view, const std::vector<BatchedChange>& changes);

// The largest page that `files` can read next, and the other holders of those files' objects.
void touchFiles(const View& view, FileCursor files);
// The files that these objects belong to, also in the trash.
void touchOwners(const View& view, const std::vector<ObjectId>& objects);
void touchRecords(const View& view, const std::string& from, size_t count);

}  // namespace trainfs::mds
