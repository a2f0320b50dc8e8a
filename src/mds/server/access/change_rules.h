// The rules of Linux for each mutation of a restricted key. Owned by the MDS event loop.
#pragma once

#include <optional>
#include <string>

#include "mds/replica/net/wire.h"
#include "mds/server/access/inquiry.h"

namespace trainfs::mds {

// Runs inside Inquiry::decide(). If it allows the request, it may also rewrite it.
class ChangeRules {
 public:
  // The request's identity is mapped already.
  ChangeRules(Inquiry& inquiry, ChangeRequest& request);

  // An operation without a rule is refused.
  Verdict check();

  // After a rename was allowed: the inode that the new name leads to, or no inode, if the verdict
  // depends on that and another MDT has the name.
  const std::optional<InodeId>& remoteTarget() const { return remoteTarget_; }
  // After a removal was allowed: the local inode that loses a name, or no inode.
  InodeId victim() const { return victim_; }

 private:
  Verdict check(CreateOp& op);
  Verdict check(const LinkOp& op);
  Verdict check(const UnlinkOp& op) { return checkRemoval(op.parent, op.name); }
  Verdict check(const RmdirOp& op) { return checkRemoval(op.parent, op.name); }
  Verdict check(const RenameOp& op);
  Verdict check(SetAttrOp& op);
  Verdict check(const SetXattrOp& op) { return checkXattr(op.inode, op.name, op.value); }
  Verdict check(const RemoveXattrOp& op) { return checkXattr(op.inode, op.name, {}); }
  Verdict check(ReportOp& op);
  Verdict check(WriteOp& op);

  // A name of which this MDT has the entry, if there is one.
  struct Place {
    InodeFacts directory;
    std::optional<EntryRecord> entry;
  };
  Verdict findPlace(InodeId directory, const std::string& name, Place& place);
  Verdict findEntryIn(const std::string& name, Place& place);
  Verdict findRenameTarget(const RenameOp& op, Place& target);
  Verdict mayAddTo(const Place& place) const;
  Verdict mayRemoveFrom(const Place& place);
  Verdict mayChangeParentOf(const Place& place);
  Verdict mayOpenExisting(CreateOp& op, InodeId inode);
  Verdict checkRemoval(InodeId directory, const std::string& name);
  Verdict reachForChange(InodeId inode, InodeFacts& facts);
  Verdict checkMarks(SetAttrOp& op, const Attributes& inode) const;
  Verdict checkOwnerChange(const SetAttrOp& op, const Attributes& inode) const;
  Verdict checkXattr(InodeId inode, const std::string& name, const std::string& value);
  Verdict checkWriter(InodeId inode, InodeFacts& facts);

  Inquiry& inquiry_;
  ChangeRequest& request_;
  const Caller caller_;
  std::optional<InodeId> remoteTarget_;
  InodeId victim_;
};

// Sets ReportOp::killPrivileges where the client may not choose.
void enforceKillPrivileges(ReportOp& report, const InodeFacts& file, const Caller& caller);

}  // namespace trainfs::mds
