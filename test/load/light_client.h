// One simulated client node. Each method stands for a system call, and sends the requests that a
// real mount with default options sends for it (src/client/ops/). An unexpected error is an
// exception. Paths are relative to the root of the file system.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/prefetch/entry_prefetch_rule.h"
#include "load/activity_reporter.h"
#include "load/base/simulation.h"
#include "load/bulk_client.h"
#include "load/light_session.h"
#include "load/metadata_cache.h"
#include "load/storage/mock_storage.h"

namespace trainfs::load {

class LightClient {
 public:
  LightClient(Simulation& simulation, MockStorage& storage, uint32_t rank, const Role& role);

  kj::Promise<void> mount();
  // See LightSession::restart().
  kj::Promise<void> restart(client::RecordFile& records);
  kj::Promise<void> unmount();
  void dropCaches();

  // Nothing: ENOENT.
  kj::Promise<std::optional<FileInfo>> stat(std::string path);
  kj::Promise<std::vector<std::string>> list(std::string path);
  // As `mkdir -p`.
  kj::Promise<void> makeDirectories(std::string path);
  kj::Promise<void> rename(std::string from, std::string to);

  kj::Promise<FileInfo> openForReading(std::string path);
  // With O_EXCL. `layout` is the text form, or empty for the default layout.
  kj::Promise<FileInfo> create(std::string path, std::string layout = {});
  kj::Promise<void> read(FileInfo file, FileRange range);
  // Writes a new file from its start, and calls fsync.
  kj::Promise<void> writeAndSync(FileInfo file, uint64_t sizeBytes);
  kj::Promise<void> close(FileInfo file);
  // The real client reports them every few seconds.
  bool areAccessTimesDue() const;
  kj::Promise<void> reportAccessTimes();

  uint32_t rank() const { return rank_; }
  LightSession& session() { return session_; }
  BulkClient& bulk() { return bulk_; }
  ActivityReporter& activity() { return activity_; }

 private:
  struct Place {
    InodeId directory;
    std::string name;
    InodeId parent = {};  // of the directory
  };

  kj::Promise<Place> findParent(std::string path);
  kj::Promise<std::optional<FileInfo>> lookup(Place place);
  kj::Promise<FileInfo> attributes(InodeId inode);
  kj::Promise<void> prefetch(InodeId directory, client::EntryPrefetchRule::Request request);
  kj::Promise<void> transfer(BulkOp op, ObjectExtent extent);
  std::optional<MockStorage::Request> route(BulkOp op, const ObjectExtent& extent,
                                            uint32_t attempt);
  FileInfo* cachedInode(InodeId inode);
  void noteAccess(InodeId inode);

  Simulation& simulation_;
  MockStorage& storage_;
  const uint32_t rank_;
  LightSession session_;
  BulkClient bulk_;
  ActivityReporter activity_;
  std::unique_ptr<client::EntryPrefetchRule> prefetches_ =
      std::make_unique<client::EntryPrefetchRule>();
  std::vector<Accessed> accessed_;  // at most kAccessedMax
  Clock::time_point firstAccessedAt_;
};

}  // namespace trainfs::load
