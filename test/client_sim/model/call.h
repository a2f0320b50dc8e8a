// One system call of a Process in the model: its changes, whether its error has a cause, and what
// it builds on.
#pragma once

#include "client_sim/model/process.h"

namespace trainfs::client_sim {

class Process::Call {
 public:
  enum class Return { kWhenStored, kMaybeQueued, kMaybeBuffered };

  // `inodes` are those that it names. They get a new ctime if it changes metadata.
  Call(Process& process, Counted kind, std::vector<InodeId> inodes, const std::string& name = {});

  Change& change(const Fact& fact, uint64_t value);
  // Returns true for success. The caller checks the causes of the errors in `expected`.
  bool end(int error, std::initializer_list<int> expected = {},
           Return returns = Return::kWhenStored);

  // These follow end().
  void buildsOn(Model::Row row, const Model::Scope& scope);
  void buildsOnEntriesOf(InodeId directory);
  // A rename or link. If it is queued, it builds on the data now, and on the rest when it is
  // applied.
  void publishes(const Change& entry, InodeId inode, const Model::Scope& scope);
  // Its EIO may stand for these changes, but its success says nothing about them.
  void mayReport(Model::Row row, const Model::Scope& scope);
  void noteTouched();
  bool namesRemovedInode() const;

  const Moment begunAt = moment();

 private:
  bool hasCause() const;

  Process& process_;
  const MountFacts& mount_;
  const Counted kind_;
  std::vector<InodeId> inodes_;
  const Duration startTime_ = wallTime();
  const bool isDoomed_;  // it never reaches the client
  std::vector<Change*> changes_;
  int error_ = 0;
  bool isStored_ = false;
};

}  // namespace trainfs::client_sim
