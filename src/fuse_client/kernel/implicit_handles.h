// The handles of a snapshot mount, whose kernel sends no OPEN, OPENDIR or RELEASE. A file or
// directory is opened by its first request, and closed when it has been unused for a while or
// others need its place. It lasts that long for the sake of prefetching. Thread-safe.
#pragma once

#include <cstdint>
#include <list>
#include <memory>

#include "client/base/striped_mutex.h"
#include "client/ops/directory_reader.h"
#include "fuse_client/kernel/kernel_handle.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class ImplicitHandles {
 public:
  explicit ImplicitHandles(Client& client) : client_(client) {}

  // A handle is not closed while a result refers to it. `flags` are those of open(2).
  std::shared_ptr<KernelHandle> file(InodeId inode, int flags);
  // Each thread has a reader of its own, because a reader holds one page of entries.
  std::shared_ptr<ops::DirectoryReader> directory(InodeId inode, int thread);
  // Closes those that were not used since the last call.
  void closeIdle();

 private:
  // In each stripe, apart from those in use. A reader can hold two pages of 4,096 names.
  static constexpr size_t kFilesMax = 64, kDirectoriesMax = 8;

  template <typename Handle>
  struct Open {
    InodeId inode;
    int thread = 0;
    bool isRecent = true;
    std::shared_ptr<Handle> handle;
  };
  template <typename Handle>
  using List = std::list<Open<Handle>>;  // the one that was used last comes first
  struct Stripe {
    Mutex mutex;
    List<KernelHandle> files GUARDED_BY(mutex);
    List<ops::DirectoryReader> directories GUARDED_BY(mutex);
  };

  void close(const List<KernelHandle>& files, const List<ops::DirectoryReader>& directories);

  Client& client_;
  Stripes<Stripe> stripes_;
};

}  // namespace trainfs::client
