#include "client/ops/entry_change.h"

#include <sys/stat.h>

#include <utility>

namespace trainfs::client::ops {

EntryChange::EntryChange(Inodes& inodes, const Operation& op)
    : inodes_(inodes), names_(namesOf(op)), askedAt_(inodes.now()) {
  for (const auto& name : names_) inodes_.entries().beginChange({name.directory, name.name});
}

void EntryChange::finish(const Outcome* outcome) {
  for (const auto& name : std::exchange(names_, {})) {
    const EntryName entry{name.directory, name.name};
    const auto result = resultOf(name.effect, outcome);
    inodes_.endEntryChange(entry, result, askedAt_);
    // A hold comes with the delegation of all names.
    if (result == kNoInode && outcome->local) inodes_.entries().putRemoved(entry, askedAt_);
  }
}

std::vector<EntryChange::Name> EntryChange::namesOf(const Operation& op) {
  const Footprint footprint = footprintOf(op);
  std::vector<Name> names;
  for (const auto& entry : footprint.changedEntries())
    names.push_back({entry.directory, entry.name(), effectOn(entry)});
  return names;
}

EntryChange::Effect EntryChange::effectOn(const TouchedEntry& entry) {
  if (entry.after == TouchedEntry::New::kResult) return Effect::kAdded;
  if (entry.after != TouchedEntry::New::kNothing) return Effect::kUnknown;
  return entry.before == TouchedEntry::Old::kMoved ? Effect::kMoved : Effect::kRemoved;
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
