#include "mds/state/namespace/names.h"

#include <kj/debug.h>

#include <algorithm>
#include <optional>

#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {
namespace {

// A page looks at no more inodes than this on the ways up: it is made on the event loop.
constexpr size_t kStepsPerPage = 16 * 1024;
static_assert(kPathBytesMax / 2 <= kStepsPerPage, "the longest path is not found");

constexpr NameCursor kAfterFirst{0, 1};  // the name in the record is done, no other one is

bool isFirst(const InodeRecord& record, const NamePlace& at) {
  return record.parent == at.parent && record.place == at.place.cookie();
}

void setFirst(InodeRecord& record, const NamePlace& at) {
  record.parent = at.parent;
  record.place = at.place.cookie();
}

// A further name takes the first one's place. False: there is none.
bool takeFurtherName(Txn& txn, InodeRecord& record) {
  auto others = keysOf(txn, linksPrefix(record.attributes.inode), 1);
  if (others.empty()) return false;
  setFirst(record, placeOfLink(others.front()));
  txn.erase(others.front());
  return true;
}

// Finds the names of one page.
class NameFinder {
 public:
  NameFinder(const View& view, InodeId root) : view_(view), root_(root) {}

  bool full() const {
    return found_.page.names.size() >= kNamesPerPage || bytes_ >= kNamesPageBytesMax ||
           steps_ >= kStepsPerPage;
  }

  void add(const NamePlace& at) {
    auto way = climb(at);
    if (!way) return;
    InodeName name{.parent = at.parent, .name = std::move(way->name), .path = {}};
    if (way->path.size() <= kPathBytesMax) name.path = std::move(way->path);
    bytes_ += name.name.size() + name.path.size();
    found_.page.names.push_back(std::move(name));
    found_.above.push_back(way->above);
  }

  Result<Way> climb(NamePlace at) {
    Way way;
    if (at.place.cookie() == Way::kDirectoryItself) {
      auto directory = findInode(view_, at.parent);
      if (!directory) return Errno(ENOENT);
      at = {directory->parent, EntryPlace::fromCookie(directory->place)};
    }
    for (bool first = true;; first = false) {
      if (auto mdt = mdtOf(view_, at); mdt != mdt_) {
        way.above = {at, mdt};
        return way;
      }
      auto entry = entryAt(view_, at);
      if (!entry && first) return Errno(ENOENT);
      KJ_REQUIRE(entry.has_value(), "the entry of an inode is missing from its directory",
                 at.parent.value);
      std::string name(parseEntryKey(entry->key).name);
      way.path.insert(0, "/" + name);
      if (first) way.name = std::move(name);
      if (at.parent == root_ || way.path.size() > kPathBytesMax) return way;
      if (at.parent == kRootInode) return Errno(EXDEV);
      steps_++;
      if (at.parent.birthMdt() != mdt_) {
        way.above = {{at.parent, EntryPlace::fromCookie(Way::kDirectoryItself)},
                     at.parent.birthMdt()};
        return way;
      }
      auto record = findInode(view_, at.parent);
      KJ_REQUIRE(record.has_value(), "the parent of a directory is missing", at.parent.value);
      at = {record->parent, EntryPlace::fromCookie(record->place)};
    }
  }

  FoundNames& found() { return found_; }

 private:
  const View& view_;
  const InodeId root_;
  const uint16_t mdt_ = mdtIndex(view_);
  FoundNames found_;
  size_t bytes_ = 0, steps_ = 0;
};

}  // namespace

void addName(Txn& txn, InodeRecord& record, const NamePlace& at) {
  if (record.parent == kNoInode)
    setFirst(record, at);
  else
    txn.put(linkKey(record.attributes.inode, at), {});
}

void dropName(Txn& txn, InodeRecord& record, const NamePlace& at) {
  if (!isFirst(record, at)) return txn.erase(linkKey(record.attributes.inode, at));
  record.parent = kNoInode;
  record.place = 0;
  if (record.isDirectory() || record.attributes.links < 2) return;
  KJ_REQUIRE(takeFurtherName(txn, record),
             "the link count of an inode exceeds its number of directory entries",
             record.attributes.inode.value);
}

void dropWrongNames(Txn& txn, InodeRecord& record) {
  InodeId inode = record.attributes.inode;
  if (inode == kRootInode) return;
  NamePlace first{record.parent, EntryPlace::fromCookie(record.place)};
  // What another MDT's directories say is not known here.
  auto isWrong = [&](const NamePlace& at) {
    return mdtOf(txn, at) == mdtIndex(txn) && !isNamedAt(txn, at, inode);
  };
  if (record.parent != kNoInode && isWrong(first)) record.parent = kNoInode;
  for (auto& key : keysOf(txn, linksPrefix(inode))) {
    auto at = placeOfLink(key);
    if (isFirst(record, at) || record.isDirectory() || isWrong(at)) txn.erase(key);
  }
  if (record.parent != kNoInode) return;
  record.place = 0;
  takeFurtherName(txn, record);
}

bool hasName(const View& view, const InodeRecord& record, const NamePlace& at) {
  return isFirst(record, at) || view.get(linkKey(record.attributes.inode, at)).has_value();
}

void moveName(Txn& txn, InodeRecord& record, const NamePlace& from, const NamePlace& to) {
  if (isFirst(record, from)) return setFirst(record, to);
  txn.erase(linkKey(record.attributes.inode, from));
  txn.put(linkKey(record.attributes.inode, to), {});
}

InodeId coveringDirectory(const View& view, const InodeRecord& record) {
  InodeId inode = record.attributes.inode;
  if (record.parent == kNoInode) return kNoInode;
  // Of a directory with stripes its own MDT may have the parent, and this one not.
  if (record.stripes.empty() && onSameMdt(record.parent, inode)) return record.parent;
  return view.get(inodeKey(record.parent)) ? record.parent : kNoInode;
}

std::vector<InodeId> directoriesOf(const View& view, InodeId inode) {
  auto record = findInode(view, inode);
  if (!record || record->parent == kNoInode) return {inode};
  std::vector<InodeId> directories;
  auto add = [&](InodeId directory) {
    if (std::ranges::find(directories, directory) == directories.end())
      directories.push_back(directory);
  };
  auto addAbove = [&](InodeId directory) {
    bool sure = record->stripes.empty() && onSameMdt(directory, inode);
    if (sure || view.get(inodeKey(directory))) add(directory);
    if (!sure) add(inode);
  };
  addAbove(record->parent);
  if (record->isDirectory() || record->attributes.links < 2) return directories;
  // One look for each directory, however many names it has for the file.
  for (InodeId next;;) {
    const auto found = view.first(linkKey(inode, {next, {.hash = 0}}), linksPrefix(inode),
                                  [](auto key, auto) { return placeOfLink(key).parent; });
    if (!found) return directories;
    addAbove(*found);
    next.value = found->value + 1;
  }
}

Result<Way> wayTo(const View& view, InodeId root, const NamePlace& at) {
  return NameFinder(view, root).climb(at);
}

Result<FoundNames> namesOf(const View& view, InodeId inode, InodeId root, NameCursor after) {
  auto record = loadInode(view, inode);
  if (!record) return record.error();
  if (record->attributes.links == 0) return Errno(ESTALE);
  NameFinder finder(view, root);
  auto& found = finder.found();
  auto& page = found.page;
  if (inode == root) {
    page.names.push_back({.parent = kNoInode, .name = {}, .path = "/"});
    found.above.emplace_back();
    return std::move(found);
  }
  if (inode == kRootInode) return std::move(found);
  if (after == NameCursor{}) {
    finder.add({record->parent, EntryPlace::fromCookie(record->place)});
    after = kAfterFirst;
  }
  page.next = after;
  auto from = linkKey(inode, {{after.parent}, EntryPlace::fromCookie(after.place + 1)});
  view.scan(from, linksPrefix(inode), [&](std::string_view key, std::string_view) {
    if (finder.full()) return page.end = false;
    auto at = placeOfLink(key);
    finder.add(at);
    page.next = {at.parent.value, at.place.cookie()};
    return true;
  });
  return std::move(found);
}

}  // namespace trainfs::mds
