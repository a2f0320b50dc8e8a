// Operations on directory entries, with the cache updates that keep the client coherent. The rules
// for all operations are in call_context.h.
#pragma once

#include <string>

#include "client/ops/call_context.h"

namespace trainfs::client::ops {

// A directory entry and its inode. The receiver pins the inode with Inodes::addLookup(), so that it
// gets the inode's recalls, and releases it with Inodes::forget().
struct Entry {
  InodePtr inode;  // null: the name does not exist
  Inodes::Taken taken;
  ToldName name;
};

// A missing name is a result, not an error, because it can be cached. "." finds an inode by number.
void lookup(const CallPtr& call, InodeId directory, std::string name, Answer<Entry> answer);

// mkdir, mknod and symlink. open_file.h creates files that are opened at the same time.
void makeNode(const CallPtr& call, CreateOp op, Answer<Entry> answer);
void link(const CallPtr& call, const LinkOp& op, Answer<Entry> answer);

// These three set `keepOpen` themselves.
void unlink(const CallPtr& call, const UnlinkOp& op, Answer<Done> answer);
void rmdir(const CallPtr& call, const RmdirOp& op, Answer<Done> answer);
void rename(const CallPtr& call, const RenameOp& op, Answer<Done> answer);

void readlink(const CallPtr& call, InodeId id, Answer<std::string> answer);

}  // namespace trainfs::client::ops
