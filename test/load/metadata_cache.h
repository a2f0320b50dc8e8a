// The directory entries and inodes that one simulated client caches under its delegations. It
// stands for the caches of both the real client and its kernel. No I/O. Owned by a LightSession.
// Its size is bounded by the files that the scenarios create.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "client/mds/mds_client.h"
#include "trainfs/protocol/recall.h"
#include "trainfs/types.h"

namespace trainfs::load {

struct FileInfo {
  static FileInfo of(const client::Node& node);

  InodeId inode;
  InodeId lease;  // the directory whose delegation covers the inode; none: it is not cacheable
  uint64_t sizeBytes = 0;
  uint64_t settings = 0;  // Attributes::settings
  std::shared_ptr<const Layout> layout;
  bool atimeIsDue = false;  // relatime: a read updates the access time
};

class MetadataCache {
 public:
  // Taken before a request is sent. Its reply is not cached if a recall has overtaken it.
  using Tick = uint64_t;
  Tick now() const { return clock_; }

  // kNoInode: the entry is known not to exist. Nothing: the MDS has to be asked.
  std::optional<InodeId> findEntry(InodeId directory, const std::string& name) const;
  // Whether the entry is prefetched and has not been used yet. It is used from now on.
  bool usePrefetched(InodeId directory, const std::string& name);
  FileInfo* findInode(InodeId inode);

  void addEntry(InodeId directory, const std::string& name, InodeId inode, Tick askedAt);
  void addEmptyDirectory(InodeId directory, Tick askedAt);
  void addInode(const client::Node& node, Tick askedAt);
  void addPage(const client::DirPage& page, Tick askedAt);
  // Returns how many of the entries are new.
  size_t addPrefetched(const client::DirPage& page, Tick askedAt);
  void dropEntry(InodeId directory, const std::string& name);
  void dropInode(InodeId inode) { inodes_.erase(inode); }
  void recall(const Recall& recall);

 private:
  struct Entry {
    InodeId inode;
    bool isPrefetched = false;
  };
  struct Directory {
    std::unordered_map<std::string, Entry> entries;
    bool complete = false;  // no other entries exist
  };
  // When something was last recalled. Keys may share a slot, which only causes a cache miss.
  Tick& recalledAt(Kept what, InodeId inode, std::string_view name = {});
  Entry* entryOf(InodeId directory, const std::string& name);
  bool isOvertaken(InodeId directory, Tick askedAt);

  std::unordered_map<InodeId, Directory> directories_;
  std::unordered_map<InodeId, FileInfo> inodes_;
  std::array<Tick, 251> recalledAt_{};
  Tick clock_ = 0;
};

}  // namespace trainfs::load
