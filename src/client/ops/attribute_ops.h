// Operations on the attributes and extended attributes of an inode. The rules for all operations
// are in call_context.h. FileAttributes::get() reads attributes.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "client/ops/call_context.h"

namespace trainfs::client::ops {

// chmod, chown, truncate and utimes. The upper cache takes the new attributes from the answer. An
// empty mask is a chown that changes no owner: it only clears the set-user-ID and set-group-ID
// bits.
void setAttributes(const CallPtr& call, const InodePtr& inode, SetAttrOp op,
                   Answer<Inodes::Taken> answer);
// For a change that the upper cache does not expect, such as one of the inode flags: invalidates
// its attributes before the answer.
void setAttributesAndInvalidate(const CallPtr& call, const InodePtr& inode, const SetAttrOp& op,
                                Answer<Done> answer);

// EOPNOTSUPP or EINVAL if no extended attribute can have this name; see xattr(7).
Status checkXattrName(std::string_view name);
// These take a name that has passed checkXattrName().
void getXattr(const CallPtr& call, InodeId id, std::string name, Answer<std::string> answer);
void setXattr(const CallPtr& call, SetXattrOp op, Answer<Done> answer);
void removeXattr(const CallPtr& call, RemoveXattrOp op, Answer<Done> answer);
void listXattrs(const CallPtr& call, InodeId id, Answer<std::vector<std::string>> answer);

// The size and free space of the file system, or of the project quota that governs the inode.
void statfs(const CallPtr& call, InodeId id, Answer<FsStats> answer);

// Has the MDS place a new, empty file again if the tier rules depend on its size. That is only a
// hint, so `next` runs whether it succeeds or not.
void announceSize(const CallPtr& call, const InodePtr& inode, uint64_t sizeBytes,
                  std::function<void()> next);

}  // namespace trainfs::client::ops
