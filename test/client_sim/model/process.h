// A process on a node. It makes system calls, and checks each result against the model. It keeps
// the mount busy for as long as it lives. A failed call returns false, null or kNoInode.
#pragma once

#include "client_sim/model/model.h"

namespace trainfs::client_sim {

// What the processes of a schedule share.
struct Job {
  Model model;
  std::function<void(Node&)> afterCall = [](Node&) {};
  unsigned killPermille = 0;
  int calls = 0, lastPid = 0;
  uint64_t lastValue = 0;
};

class Process {
 public:
  Process(Job& job, Node& node);
  ~Process();
  Process(const Process&) = delete;
  Process& operator=(const Process&) = delete;

  Node& node() { return caller_.node; }

  std::optional<InodeId> lookup(const Name& name);  // nothing: it has failed
  void stat(InodeId inode);
  std::map<std::string, InodeId> list(InodeId directory);
  void readlink(InodeId inode, const std::string& expected);
  void getXattr(InodeId inode);

  static constexpr uint16_t kDefaultMdt = 0xffff;
  InodeId makeNode(const Name& name, uint32_t type, uint16_t mdt = kDefaultMdt);
  bool link(InodeId inode, const Name& name);
  bool remove(const Name& name, InodeId inode, bool isDirectory);
  bool rename(const Name& from, const Name& to, unsigned flags = 0);  // as for renameat2
  void chmod(InodeId inode);
  void chown(InodeId inode);
  void truncate(InodeId inode, size_t cells);
  void setXattr(InodeId inode, bool removes);
  void setStripe(InodeId inode, bool removes);
  void setDirStripe(InodeId directory, const char* mdts);
  void syncDirectory(InodeId directory);

  Handle* create(const Name& name);
  Handle* open(InodeId inode, int flags);
  void read(Handle& handle);
  void write(Handle& handle, size_t cell);
  void sync(Handle& handle);
  // A child inherits the handle, and closes it without looking at the result.
  void runChild(Handle& handle);
  void close(Handle& handle);

 private:
  class Call;

  int whileMoving(std::array<InodeId, 2> inodes, const std::function<int()>& call);
  bool isMoving(const Call& call, InodeId inode);
  void observe(const Call& call, const Fact& fact, uint64_t value);
  void readShared(Handle& handle);
  void writeShared(Handle& handle, size_t cell);
  void observeSize(const Call& call, InodeId inode, uint64_t sizeBytes);
  void endCreation(Call& call, Change& entry, InodeId made, int error);
  void countQueued(InodeId inode);
  void setAttribute(Counted kind, Fact::Kind fact, uint64_t value, const SetAttrOp& op);

  Job& job_;
  Model& model_;
  Caller caller_;
  bool isCopyRefused_ = false;  // A rename has failed, so one attempt to copy instead may fail too.
};

}  // namespace trainfs::client_sim
