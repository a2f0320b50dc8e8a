#include "client/prefetch/import_ahead.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

namespace trainfs::client {

namespace {

// ".cpython-311.pyc" for "__init__.cpython-311-x86_64-linux-gnu.so". Empty for other names.
std::string compiledModuleSuffix(std::string_view name) {
  constexpr std::string_view kPrefix = "__init__.cpython-";
  if (!name.starts_with(kPrefix) || !name.ends_with(".so")) return {};
  name.remove_prefix(kPrefix.size());
  return ".cpython-" + std::string(name.substr(0, name.find_first_not_of("0123456789"))) + ".pyc";
}

}  // namespace

void ImportAhead::missed(InodeId directory, std::string_view name) {
  auto suffix = compiledModuleSuffix(name);
  if (suffix.empty()) return;
  {
    const MutexLock lock(mutex_);
    if (packages_.size() >= kPackagesPerTickMax || !packages_.insert(directory).second) return;
  }
  list(directory, [this, suffix = std::move(suffix)](const DirPage& package) {
    const auto compiled = std::ranges::find(package.entries, "__pycache__", &DirEntry::name);
    if (compiled == package.entries.end() || !S_ISDIR(compiled->node.attributes.mode)) return;
    list(compiled->node.attributes.inode, [this, suffix](const DirPage& page) {
      if (readAhead_.isOn()) files_.prefetch(chooseModules(page, suffix));
    });
  });
}

// `next` runs only if the page may be cached.
void ImportAhead::list(InodeId directory, std::function<void(const DirPage&)> next) {
  if (!coherence_.mayCache() || !inodes_.entries().hasRoomFor(kPageEntries)) return;
  auto listed = [this, directory, askedAt = inodes_.now(),
                 next = std::move(next)](const Result<DirPage>& page) {
    if (!page || !page->keepNames) return;
    const auto inodes = inodes_.takeAhead(directory, *page, askedAt);
    inodes_.takeWhole(directory, *page, askedAt);
    next(*page);
  };
  mds_.readdir(directory, 0, kPageEntries, Listed::kNodes, std::move(listed));
}

// The process reads __init__ itself at this moment, and must not wait for a whole batch.
std::vector<InodeId> ImportAhead::chooseModules(const DirPage& page, std::string_view suffix) {
  const MutexLock lock(mutex_);
  uint64_t unreadBytes = 0;
  for (auto file = unread_.begin(); file != unread_.end();) {
    const bool isUnread = files_.isUnread(file->first);
    (isUnread ? unreadBytes : readBytes_) += file->second;
    file = isUnread ? std::next(file) : unread_.erase(file);
  }
  const uint64_t limitBytes =
      std::min(kUnreadBytesLeast + readBytes_ / kReadShare, kUnreadBytesMax);
  std::vector<InodeId> modules;
  for (const auto& entry : page.entries) {
    if (!entry.name.ends_with(suffix) || entry.name.starts_with("__init__.")) continue;
    const InodeId id = entry.node.attributes.inode;
    const uint64_t bytes = files_.bytesToPrefetch(id);
    const uint64_t counted = std::max(bytes, SmallBuffers::kFileBytesLeast);
    if (bytes == 0 || unreadBytes + counted > limitBytes) continue;
    unreadBytes += counted;
    unread_[id] = counted;
    modules.push_back(id);
  }
  return modules;
}

// Modules that ReadAhead has just dropped unread must not count as read.
void ImportAhead::tick() {
  const MutexLock lock(mutex_);
  packages_.clear();
  readBytes_ = 0;
  std::erase_if(unread_, [this](const auto& file) { return !files_.isUnread(file.first); });
}

}  // namespace trainfs::client
