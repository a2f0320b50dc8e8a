// The system calls of a mount. Each does what the kernel and the FUSE handler do together, and
// blocks its fiber. An int is an errno or 0.
#pragma once

#include "client_sim/node/node.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::client_sim {

struct Handle;

struct Caller {
  Node& node;
  int pid = 0, group = 0;
  unsigned killPermille = 0;  // of its requests that wait
  bool isKilled = false;      // its calls fail with EINTR
  bool seesResult = true;
  std::vector<InodeId> pinned = {};  // the kernel does not forget these
};

struct Name {
  InodeId directory;
  std::string name;
  friend auto operator<=>(const Name&, const Name&) = default;
};

// What a path walk learns. The kernel checks some permissions by this owner.
struct Found {
  InodeId inode;
  uint32_t uid = 0;
};

inline constexpr size_t kSimulatedFileBytes = 24;

// One range of a batch through a shared buffer.
struct SharedCell {
  uint64_t offsetBytes = 0, value = 0;
  bool exists = false;  // after a read: the file reaches so far
};

namespace vfs {

int lookup(Caller& caller, const Name& name, Found& found);  // kNoInode is a result
int stat(Caller& caller, InodeId inode, Attributes& attributes);
int list(Caller& caller, InodeId directory, std::map<std::string, InodeId>& entries);
int readlink(Caller& caller, InodeId inode, std::string& target);
int getXattr(Caller& caller, InodeId inode, const char* name, std::string& value);
void unpinAll(Caller& caller);

// A symlink's target is its name.
int makeNode(Caller& caller, const Name& name, uint32_t type, uint16_t mdt, InodeId& made);
int link(Caller& caller, InodeId inode, const Name& name);
int remove(Caller& caller, const Name& name, InodeId inode, bool isDirectory);
int rename(Caller& caller, const std::array<Name, 2>& names, std::array<InodeId, 2> inodes,
           unsigned flags);
int setAttributes(Caller& caller, const SetAttrOp& op);
// An empty value removes it.
int setXattr(Caller& caller, InodeId inode, const char* name, const std::string& value);
int syncDirectory(Caller& caller, InodeId directory);

int create(Caller& caller, const Name& name, Handle*& handle);  // with O_EXCL
int open(Caller& caller, InodeId inode, int flags, Handle*& handle);
InodeId inodeOf(const Handle& handle);
bool isWriting(const Handle& handle);
int read(Caller& caller, Handle& handle, std::string& bytes);            // the whole file
int readWithoutOpen(Caller& caller, InodeId inode, std::string& bytes);  // on a snapshot mount
int write(Caller& caller, Handle& handle, uint64_t offsetBytes, uint64_t value);
int readShared(Caller& caller, Handle& handle, std::span<SharedCell> cells);
int writeShared(Caller& caller, Handle& handle, std::span<SharedCell> cells);
int sync(Caller& caller, Handle& handle);
int flush(Caller& caller, Handle& handle);
void release(Caller& caller, Handle& handle);

}  // namespace vfs
}  // namespace trainfs::client_sim
