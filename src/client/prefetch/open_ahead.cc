#include "client/prefetch/open_ahead.h"

#include <dirent.h>

#include <algorithm>

#include "client/cache/read_view.h"

namespace trainfs::client {

// One that is listed and in use stays, or a shuffled epoch over a few more would list them for
// ever.
OpenAhead::Directory* OpenAhead::use(InodeId id) {
  ++reads_;
  auto found = std::ranges::find(directories_, id, &Directory::id);
  if (found == directories_.end()) {
    if (directories_.size() < kDirectoriesMax) directories_.emplace_back();
    found = std::prev(directories_.end());
    if (found->reads >= kReadsPerPage && found->usedAt + kReadsUntilUnused > reads_) return nullptr;
    *found = {id};
  }
  directories_.splice(directories_.begin(), directories_, found);
  found->usedAt = reads_;
  return &*found;
}

void OpenAhead::read(Inode& inode, size_t bytes) {
  const auto whole = ReadView(inode).countSmallRead(bytes, kSmallBytesMax);
  const InodeId id = whole.parent;
  if (id == kNoInode || !data_.isOn()) return;
  const size_t unknown = names_.unknownEntries(id);
  strand_.postHint([this, whole, unknown, file = inode.id](Strand::FollowUps& followUps) {
    epoch_.read(whole.parent, unknown, file, whole.sizeBytes, followUps);
    noteRead(whole.parent, file, unknown, followUps);
  });
}

void OpenAhead::noteRead(InodeId id, InodeId file, size_t unknownEntries,
                         Strand::FollowUps& followUps) {
  auto* directory = use(id);
  if (directory == nullptr) return;
  if (directory->order) {
    for (const auto& next : directory->order->note(file))
      followUps.emplace_back([this, inode = next.inode] { open(inode); });
  } else if (++directory->reads % kReadsPerPage == 0 &&
             directory->reads * kUnknownNamesPerRead >= unknownEntries &&
             !std::exchange(directory->listing, true)) {
    followUps.emplace_back([this, id, after = directory->cookie] { list(id, after); });
  }
}

// The reply arrives on the one MDS thread, and matters only to the next read.
void OpenAhead::list(InodeId id, uint64_t after) {
  mds_.readdir(id, after, kPageNames, Listed::kNames, [=, this](Result<DirPage> page) {
    strand_.leave([=, this, page = std::move(page)](auto&) { listed(id, after, page); });
  });
}

void OpenAhead::listed(InodeId id, uint64_t after, const Result<DirPage>& page) {
  auto directory = std::ranges::find(directories_, id, &Directory::id);
  if (directory == directories_.end() || directory->cookie != after) return;
  if (page.errnoOrZero() == EACCES) return;  // the key may not list it, so do not ask again
  if (!std::exchange(directory->listing, false) || !page) return;
  for (std::string_view names = page->names; auto name = unpack(names);) {
    directory->cookie = name->cookie;
    if (name->type == DT_REG) directory->files.push_back({name->inode, std::string(name->name)});
  }
  if (page->end || ++directory->pages == kPagesMax)
    directory->order.emplace(std::move(directory->files));
}

// The MDS is not asked for single files: NamesAhead has fetched them after a few lookups.
void OpenAhead::open(InodeId file) {
  auto inode = inodes_.findCached(file);
  if (!inode) return;
  const auto sizeBytes = ReadView(*inode).sizeIfSmall(kSmallBytesMax);
  if (sizeBytes && *sizeBytes <= ReadAhead::kKernelWindowBytes)
    smallFiles_.prefetch({&file, 1});
  else if (sizeBytes)
    data_.fetch(inode, {{0, kSmallBytesMax}});
  inodes_.dropIfUnused(inode->id);  // later, if the kernel never comes to look it up
}

void OpenAhead::dropIdle() {
  strand_.post([this](auto&) {
    epoch_.tick();
    uint64_t before = std::exchange(droppedAt_, reads_);
    directories_.remove_if([=](Directory& each) { return each.usedAt <= before; });
  });
}

}  // namespace trainfs::client
