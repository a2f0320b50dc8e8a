#include "fuse_client/kernel/implicit_handles.h"

#include <fcntl.h>

#include <algorithm>
#include <iterator>
#include <utility>

namespace trainfs::client {
namespace {

auto useImplicitHandle(auto& list, InodeId inode, int thread, const auto& open) {
  const auto found = std::ranges::find_if(
      list, [&](const auto& each) { return each.inode == inode && each.thread == thread; });
  if (found == list.end())
    list.push_front({.inode = inode, .thread = thread, .handle = open()});
  else
    list.splice(list.begin(), list, found);
  list.front().isRecent = true;
  return list.front().handle;
}

// Only the list hands out references, so a handle that has no other one gets none.
template <typename List>
List takeUnusedHandles(List& list, const auto& isUnwanted) {
  List taken;
  for (auto next = list.end(); next != list.begin();) {
    const auto each = std::prev(next);
    if (!isUnwanted(*each, list.size())) break;
    if (each->handle.use_count() == 1)
      taken.splice(taken.end(), list, each);
    else
      next = each;
  }
  return taken;
}

}  // namespace

std::shared_ptr<KernelHandle> ImplicitHandles::file(InodeId inode, int flags) {
  Stripe& stripe = stripes_.of(inode);
  MutexLock lock(stripe.mutex);
  auto& files = stripe.files;
  auto handle = useImplicitHandle(files, inode, 0, [&] {
    auto opened = std::make_shared<KernelHandle>(ops::openImplicitly(client_, inode, flags));
    opened->pages = std::make_shared<PageUse>();
    opened->cached = true;
    return opened;
  });
  const auto unused =
      takeUnusedHandles(files, [](auto&, size_t count) { return count > kFilesMax; });
  lock.unlock();
  close(unused, {});
  return handle;
}

std::shared_ptr<ops::DirectoryReader> ImplicitHandles::directory(InodeId inode, int thread) {
  Stripe& stripe = stripes_.of(InodeId{inode.value + static_cast<uint32_t>(thread)});
  MutexLock lock(stripe.mutex);
  auto& readers = stripe.directories;
  auto reader = useImplicitHandle(readers, inode, thread, [&] {
    return std::make_shared<ops::DirectoryReader>(client_, inode, O_RDONLY);
  });
  const auto unused =
      takeUnusedHandles(readers, [](auto&, size_t count) { return count > kDirectoriesMax; });
  lock.unlock();
  close({}, unused);
  return reader;
}

void ImplicitHandles::closeIdle() {
  const auto takeIdle = [](auto& list) {
    auto idle = takeUnusedHandles(list, [](auto& each, size_t) { return !each.isRecent; });
    for (auto& each : list) each.isRecent = false;
    return idle;
  };
  stripes_.forEach([&](Stripe& stripe) {
    MutexLock lock(stripe.mutex);
    const auto files = takeIdle(stripe.files);
    const auto directories = takeIdle(stripe.directories);
    lock.unlock();
    close(files, directories);
  });
}

void ImplicitHandles::close(const List<KernelHandle>& files,
                            const List<ops::DirectoryReader>& directories) {
  for (const auto& each : files) ops::close(client_, each.handle->file);
  for (const auto& each : directories) each.handle->close();
}

}  // namespace trainfs::client
