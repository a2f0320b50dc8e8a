#include "client/ops/entry_change.h"

#include <sys/stat.h>

#include <utility>
#include <variant>

namespace trainfs::client::ops {

EntryChange::EntryChange(Inodes& inodes, const Operation& op)
    : inodes_(inodes), names_(namesOf(op)), askedAt_(inodes.now()) {
  for (const auto& name : names_) inodes_.entries().beginChange({name.directory, name.name});
}

void EntryChange::finish(const Outcome* outcome) {
  for (const auto& name : std::exchange(names_, {}))
    inodes_.endEntryChange({name.directory, name.name}, resultOf(name.effect, outcome), askedAt_);
}

std::vector<EntryChange::Name> EntryChange::namesOf(const Operation& op) {
  using enum Effect;
  if (const auto* create = std::get_if<CreateOp>(&op); create != nullptr && !create->unnamed)
    return {{create->parent, create->name, kAdded}};
  if (const auto* link = std::get_if<LinkOp>(&op)) return {{link->parent, link->name, kAdded}};
  if (const auto* unlink = std::get_if<UnlinkOp>(&op))
    return {{unlink->parent, unlink->name, kRemoved}};
  if (const auto* rmdir = std::get_if<RmdirOp>(&op))
    return {{rmdir->parent, rmdir->name, kRemoved}};
  if (const auto* rename = std::get_if<RenameOp>(&op)) {
    return {
        {rename->parent, rename->name, rename->exchange || rename->whiteout ? kUnknown : kMoved},
        {rename->newParent, rename->newName, kAdded}};
  }
  return {};
}

std::optional<InodeId> EntryChange::resultOf(Effect effect, const Outcome* outcome) {
  if (outcome == nullptr || outcome->resent || effect == Effect::kUnknown) return std::nullopt;
  if (effect == Effect::kRemoved) return kNoInode;
  if (!outcome->node) return std::nullopt;
  const auto& attributes = outcome->node->attributes;
  if (effect == Effect::kAdded)
    return outcome->keepName ? std::optional(attributes.inode) : std::nullopt;
  // A rename onto another link of the same file succeeds and leaves both names.
  if (!S_ISDIR(attributes.mode) && attributes.links != 1) return std::nullopt;
  return kNoInode;
}

}  // namespace trainfs::client::ops
