#include "fuse_client/kernel/told_directories.h"

#include <functional>
#include <utility>

namespace trainfs::client {

namespace {

size_t hashOf(ToldDirectories::Name name) {
  return std::hash<std::string_view>{}(name.name) ^ name.parent.value * 0x9e3779b97f4a7c15;
}

ToldName copyOf(ToldDirectories::Name name) {
  return {name.parent, std::string(name.name)};
}

}  // namespace

void ToldDirectories::tell(Name name, InodeId inode) {
  auto hash = hashOf(name);
  auto& told = told_[hash % kPlaces];
  {
    // Most lookups change nothing: they are of files, or of directories that are known.
    const auto shared = mutex_.share();
    if (told.name == hash ? told.inode == inode : inode == kNoInode && !displaced_.contains(hash))
      return;
  }
  std::lock_guard lock(mutex_);
  if (told.name != hash) {
    displaced_.erase(hash);
    if (inode != kNoInode) put({hash, inode, false, copyOf(name)});
    return;
  }
  if (told.inode != inode && told.inode != kNoInode) told.changed = true;
  told.inode = inode;
}

void ToldDirectories::forget(Name name) {
  std::lock_guard lock(mutex_);
  take(hashOf(name));
}

void ToldDirectories::renamed(Name from, Name to, bool exchange) {
  auto old = hashOf(from), now = hashOf(to);
  std::lock_guard lock(mutex_);
  const bool oldDisplaced = displaced_.contains(old), newDisplaced = displaced_.contains(now);
  auto moved = take(old), there = take(now);
  if (moved.inode != kNoInode) put({now, moved.inode, moved.changed, copyOf(to)});
  if (exchange && there.inode != kNoInode) put({old, there.inode, there.changed, copyOf(from)});
  if (oldDisplaced) displace(now);
  if (exchange && newDisplaced) displace(old);
}

bool ToldDirectories::isDirectory(Name name) {
  auto hash = hashOf(name);
  const auto lock = mutex_.share();
  auto& told = told_[hash % kPlaces];
  return told.name == hash ? told.inode != kNoInode : displaced_.contains(hash);
}

InodeId ToldDirectories::find(Name name) {
  const auto hash = hashOf(name);
  const auto lock = mutex_.share();
  const auto& told = told_[hash % kPlaces];
  return told.name == hash ? told.inode : kNoInode;
}

std::optional<InodeId> ToldDirectories::meant(Name name) {
  auto hash = hashOf(name);
  std::lock_guard lock(mutex_);
  auto& told = told_[hash % kPlaces];
  if (told.name != hash) return kNoInode;
  if (std::exchange(told.changed, false)) return std::nullopt;
  return told.inode;
}

std::map<InodeId, ToldName> ToldDirectories::names() {
  std::map<InodeId, ToldName> names;
  const auto lock = mutex_.share();
  for (const Told& told : told_)
    if (told.inode != kNoInode && told.entry.name != "." && told.entry.name != "..")
      names[told.inode] = told.entry;
  return names;
}

void ToldDirectories::put(const Told& told) {
  const Told old = std::exchange(told_[told.name % kPlaces], told);
  if (old.name != told.name && old.inode != kNoInode) displace(old.name);
}

void ToldDirectories::displace(size_t hash) {
  if (displaced_.size() < kDisplacedMax) displaced_.insert(hash);
}

ToldDirectories::Told ToldDirectories::take(size_t hash) {
  displaced_.erase(hash);
  auto& told = told_[hash % kPlaces];
  return told.name == hash ? std::exchange(told, {}) : Told{};
}

}  // namespace trainfs::client
