#include "mds/state/txn/stripes_part.h"

#include <dirent.h>
#include <kj/debug.h>

#include <algorithm>

#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/trash/former_stripes.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "striping/directory_stripes.h"

namespace trainfs::mds {
namespace {

constexpr uint32_t kLinksOfEmpty = 2;

struct StripeRole {
  StripeRole(const StripesPart& part, const View& view)
      : mdt(mdtIndex(view)), directory(part.directory.inode) {
    bool any = part.first < part.end;
    loses = any && striping::mdtOf(part.before, directory, part.first) == mdt;
    gains = any && striping::mdtOf(part.after, directory, part.first) == mdt;
    had = has(part.before), stays = has(part.after);
  }
  bool has(const DirectoryStripes& stripes) const {
    auto mdts = striping::mdtsOf(stripes, directory);
    return directory.birthMdt() == mdt || std::ranges::find(mdts, mdt) != mdts.end();
  }

  const uint16_t mdt;
  const InodeId directory;
  bool loses = false, gains = false;
  bool had = false, stays = false;  // a record of the directory
};

size_t countNames(const View& view, InodeId directory, size_t most) {
  return keysOf(view, directoryPrefix(directory), most).size();
}

uint32_t countDirectories(const StripesPart& part) {
  return static_cast<uint32_t>(std::ranges::count_if(
      part.entries, [](auto& entry) { return decodeEntry(entry.second).type == DT_DIR; }));
}

// Only the MDT of the directory hears when it moves.
void forgetName(InodeRecord& record) {
  record.parent = kNoInode;
  record.place = 0;
}

void putXattrs(Txn& txn, const NewInodePart& directory) {
  for (auto& key : keysOf(txn, xattrPrefix(directory.inode))) txn.erase(key);
  for (auto& [name, value] : directory.xattrs) txn.put(xattrKey(directory.inode, name), value);
}

}  // namespace

bool hasNamesAfter(const StripesPart& part, const View& view) {
  return StripeRole(part, view).stays;
}

bool isAsPlanned(const StripesPart& part, const View& view) {
  StripeRole role(part, view);
  auto record = findInode(view, role.directory);
  if (record.has_value() != role.had) return false;
  if (!record) return !part.directory.record.empty();
  if (record->stripes != part.before || record->attributes.links == 0) return false;
  if (role.loses) {
    auto& times = record->attributes;
    if (times.mtime != part.mtime || times.ctime != part.ctime) return false;
    auto names = namesBetween(view, *record, part.first, part.end, part.entries.size());
    if (names.entries != part.entries || names.end != part.end) return false;
  }
  size_t left = role.loses ? part.entries.size() : 0;
  return role.stays || countNames(view, role.directory, left + 1) == left;
}

void change(const StripesPart& part, Txn& txn) {
  StripeRole role(part, txn);
  auto record = findInode(txn, role.directory);
  if (!record) {
    record = decodeInode(role.directory, part.directory.record);
    record->attributes.links = kLinksOfEmpty;
    forgetName(*record);
    putXattrs(txn, part.directory);
  }
  if (role.loses)
    for (auto& [key, entry] : part.entries) txn.erase(key);
  if (role.gains)
    for (auto& [key, entry] : part.entries) txn.put(key, entry);
  if (!role.stays) {
    putXattrs(txn, {.inode = role.directory, .record = {}, .xattrs = {}});
    eraseRemovalNotes(txn, role.directory);
    return txn.erase(inodeKey(role.directory));
  }
  uint32_t directories = countDirectories(part);
  if (role.gains) record->attributes.links += directories;
  if (role.loses) record->attributes.links -= directories;
  striping::addChanges(record->attributes, part.mtime, part.ctime);
  if (part.first < part.end) noteFormerMdts(txn, role.directory, part.before, part.after);
  record->stripes = part.after;
  putInode(txn, *record);
}

void takeCopy(Txn& txn, const NewInodePart& directory, Time now) {
  auto own = findInode(txn, directory.inode);
  KJ_REQUIRE(own.has_value(), "a directory in a prepared transaction is missing",
             directory.inode.value);
  auto copy = decodeInode(directory.inode, directory.record);
  if (rewindTimes(txn, own->attributes, now))
    own->attributes.mtime = std::min(own->attributes.mtime, now);
  // Names that came or went here have changed these; unless the time has been set since.
  forgetName(copy);
  copy.attributes.links = own->attributes.links;
  copy.attributes.ctime = std::max(copy.attributes.ctime, own->attributes.ctime);
  if (copy.attributes.settings == own->attributes.settings)
    copy.attributes.mtime = own->attributes.mtime;
  putXattrs(txn, directory);
  putInode(txn, copy);
}

SeenNames namesBetween(const View& view, InodeRecord directory, uint64_t first, uint64_t end,
                       size_t most) {
  InodeId inode = directory.attributes.inode;
  SeenNames names{.directory = std::move(directory), .entries = {}, .end = end};
  uint64_t last = 0;
  view.scan(entryHashPrefix(inode, first), directoryPrefix(inode),
            [&](std::string_view key, std::string_view value) {
              uint64_t hash = parseEntryKey(key).place.hash;
              if (hash >= end) return false;
              if (names.entries.size() >= most && hash != last) {
                names.end = hash;
                return false;
              }
              names.entries.emplace_back(key, value);
              last = hash;
              return true;
            });
  return names;
}

}  // namespace trainfs::mds
