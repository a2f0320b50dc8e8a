#include "mds/server/service/certain_error.h"

#include <sys/stat.h>

#include <cerrno>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "mds/state/model/protection.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"

namespace trainfs::mds {

namespace {

class ErrorPredictor {
 public:
  ErrorPredictor(const View& view, const std::function<bool(InodeId)>& isSettled)
      : view_(view), isSettled_(isSettled) {}

  int operator()(const CreateOp& op) const {
    bool isValid = S_ISREG(op.mode) || S_ISDIR(op.mode) || (S_ISLNK(op.mode) && !op.target.empty());
    bool opensExisting = S_ISREG(op.mode) && !op.exclusive;
    return isValid && !op.unnamed && !opensExisting && exists(op.parent, op.name) ? EEXIST : 0;
  }
  int operator()(const LinkOp& op) const {
    return exists(op.parent, op.name) && findInode(view_, op.inode) ? EEXIST : 0;
  }
  int operator()(const UnlinkOp& op) const {
    auto found = look(op.parent, op.name);
    return found && found->inode == kNoInode ? ENOENT : 0;
  }
  int operator()(const RmdirOp& op) const {
    auto found = look(op.parent, op.name);
    if (!found) return 0;
    if (found->inode == kNoInode) return ENOENT;
    if (!onSameMdt(found->inode, op.parent) || !isSettled_(found->inode)) return 0;
    auto victim = loadDirectory(view_, found->inode);
    bool removable = victim && victim->stripes.empty() && mayTake(*victim, found->directory);
    return removable && !isEmpty(view_, found->inode) ? ENOTEMPTY : 0;
  }
  int operator()(const RenameOp& op) const {
    if (op.exchange) return 0;
    auto source = look(op.parent, op.name);
    auto target = look(op.newParent, op.newName);
    if (!source || !target) return 0;
    if (source->inode == kNoInode) return ENOENT;
    return op.noReplace && target->inode != kNoInode ? EEXIST : 0;
  }
  int operator()(const auto& /*other*/) const { return 0; }

 private:
  struct Found {
    InodeRecord directory;
    InodeId inode;  // none: the directory has no such name
  };

  // Nothing: this MDT cannot tell.
  std::optional<Found> look(InodeId parent, const std::string& name) const {
    if (!checkName(name) || !isSettled_(parent)) return std::nullopt;
    auto directory = loadDirectory(view_, parent, name);
    if (!directory) return std::nullopt;
    auto entry = findEntry(view_, *directory, name);
    return Found{*std::move(directory), entry ? entry->record.inode : kNoInode};
  }
  bool exists(InodeId parent, const std::string& name) const {
    auto found = look(parent, name);
    return found && found->inode != kNoInode;
  }

  const View& view_;
  const std::function<bool(InodeId)>& isSettled_;
};

}  // namespace

int certainError(const View& view, const Operation& op,
                 const std::function<bool(InodeId)>& isSettled) {
  return std::visit(ErrorPredictor(view, isSettled), op);
}

}  // namespace trainfs::mds
