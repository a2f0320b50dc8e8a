#include "fuse_client/kernel/told_directories.h"

#include <functional>
#include <utility>

namespace trainfs::client {

namespace {

size_t hashOf(ToldDirectories::Name name) {
  return std::hash<std::string_view>{}(name.name) ^ name.parent.value * 0x9e3779b97f4a7c15;
}

}  // namespace

void ToldDirectories::tell(Name name, InodeId inode) {
  auto hash = hashOf(name);
  std::lock_guard lock(mutex_);
  auto& told = told_[hash % kPlaces];
  if (told.name != hash) {
    if (inode != kNoInode) told = {hash, inode};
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
  auto moved = take(old), there = take(now);
  if (moved.inode != kNoInode) told_[now % kPlaces] = {now, moved.inode, moved.changed};
  if (exchange && there.inode != kNoInode) told_[old % kPlaces] = {old, there.inode, there.changed};
}

bool ToldDirectories::isDirectory(Name name) {
  auto hash = hashOf(name);
  std::lock_guard lock(mutex_);
  auto& told = told_[hash % kPlaces];
  return told.name == hash && told.inode != kNoInode;
}

std::optional<InodeId> ToldDirectories::meant(Name name) {
  auto hash = hashOf(name);
  std::lock_guard lock(mutex_);
  auto& told = told_[hash % kPlaces];
  if (told.name != hash) return kNoInode;
  if (std::exchange(told.changed, false)) return std::nullopt;
  return told.inode;
}

ToldDirectories::Told ToldDirectories::take(size_t hash) {
  auto& told = told_[hash % kPlaces];
  return told.name == hash ? std::exchange(told, {}) : Told{};
}

}  // namespace trainfs::client
