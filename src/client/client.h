// The root object of the client library. It owns the sessions, the caches and the data path, and it
// runs the coherence protocol: recalls, lease expiry, eviction and periodic size reports. The file
// system operations are in ops/. Nothing here needs FUSE.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>

#include "client/base/abandoned_changes.h"
#include "client/base/alarms.h"
#include "client/base/idle_gate.h"
#include "client/base/outstanding.h"
#include "client/base/removal_numbers.h"
#include "client/base/statistics.h"
#include "client/cache/coherence.h"
#include "client/cache/data_tags.h"
#include "client/cache/inodes.h"
#include "client/file/access_times.h"
#include "client/file/file_io.h"
#include "client/file/file_locks.h"
#include "client/file/held_locks.h"
#include "client/file/mapped_writes.h"
#include "client/loss/lost_changes.h"
#include "client/mds/mds_client.h"
#include "client/oss/chain_demand.h"
#include "client/oss/data_client.h"
#include "client/prefetch/import_ahead.h"
#include "client/prefetch/names_ahead.h"
#include "client/prefetch/open_ahead.h"
#include "client/prefetch/read_ahead.h"
#include "client/prefetch/walk_ahead.h"
#include "client/upper_cache.h"

namespace trainfs::client {

class ActivityMeter;
class DiskCache;
class ReadHeat;
class SnapshotPin;
namespace disk {
struct CacheOptions;
}

class Client final : private MdsEvents {
 public:
  // The keyring of `mds` also serves the data path. The client uses a grant table of its own.
  Client(const MdsClientOptions& mds, const DataClientOptions& data);
  ~Client() override;

  // Makes this the client of a snapshot mount. Call it before start().
  void serveSnapshot();
  SnapshotPin* snapshot() { return snapshot_.get(); }  // null: it is not one

  // Connects to the MDS in the background; see MdsClient::waitForSession(). Call once, before any
  // operation. `upper` must outlive all calls. `onTick` runs every few seconds on a client thread.
  void start(UpperCache& upper, std::function<void()> onTick = nullptr);
  // Ends the client's threads. A clean shutdown closes all files and calls endSessions() first. No
  // operation may start and no invalidation may complete afterwards.
  void stop();

  UpperCache& upperCache() { return *upper_; }
  MdsClient& mds() { return *mds_; }
  DataClient& data() { return *data_; }
  Inodes& inodes() { return inodes_; }
  const MountKey& key() const { return inodes_.key(); }  // known once there is a session
  auth::Keyring* keyring() { return keyring_.get(); }    // may be null
  // The cluster map has listed that MDT. Any thread.
  bool knowsMdt(uint32_t mdt) const { return mdt == 0 || (mdt < kMdtsMax && knownMdts_[mdt]); }
  Coherence& coherence() { return coherence_; }
  // With MdsClientOptions::idles, every operation must pass it.
  IdleGate& idleGate() { return idleGate_; }
  const DataTags& dataTags() const { return dataTags_; }
  ChainDemand* chainDemand() { return demand_.get(); }  // null: all maps are whole
  FileIo& files() { return files_; }
  FileLocks& locks() { return locks_; }
  AccessTimes& accessTimes() { return accessTimes_; }
  ActivityMeter& activity() { return *activity_; }
  ReadHeat& heat() { return *heat_; }
  NamesAhead& namesAhead() { return namesAhead_; }
  WalkAhead& walkAhead() { return walkAhead_; }
  ImportAhead& importAhead() { return importAhead_; }
  // Off until its window is set.
  ReadAhead& readAhead() { return readAhead_; }
  OpenAhead& openAhead() { return openAhead_; }
  // Blocks until the MDS replies. Empty if the request fails.
  std::string waitForUuid();
  // Call after the session has opened and before any read. It fills in `options.fileSystem`. Returns
  // what is wrong, or an empty string.
  std::string openDiskCache(disk::CacheOptions options, const std::string& fsname);
  DiskCache* diskCache() { return diskCache_.get(); }  // may be null
  LostChanges& lostChanges() { return lostChanges_; }
  MappedWrites& mappedWrites() { return mappedWrites_; }
  AbandonedChanges& abandonedChanges() { return abandonedChanges_; }
  RemovalNumbers& removalNumbers() { return removalNumbers_; }
  Alarms& alarms() { return alarms_; }
  // Recalls that are not answered yet.
  Outstanding& recalls() { return recalls_; }

  Statistics& statistics() { return statistics_; }
  bool writesBack() const { return writesBack_; }
  bool hasRootQuota() const { return rootQuota_; }
  RecordFile* records() const { return records_; }  // may be null
  // No recall is acknowledged while there are any: the upper cache may still have what a
  // predecessor has put there.
  Outstanding& inheritedCaches() { return inheritedCaches_; }
  // Reads the restrictions of the key, which a new session does by itself. True: they have changed.
  bool adoptKey();
  // True on a `soft` mount, if a call has waited for that long.
  bool timesOutAfter(std::chrono::nanoseconds waited) const {
    return softTimeout_ && waited >= *softTimeout_;
  }

  // Makes a directory the root of the mount, before there is one: `path` is the names that lead to
  // it. A path above the key's directory stands for that directory. A failure sets `message`.
  // ETIMEDOUT comes after `timeout` plus kEvictionWait. `whileWaiting` may throw to end the wait.
  // `onDirectory` gets the whole path and the attributes of each directory on the way.
  using OnDirectory = std::function<void(const std::string&, const Attributes&)>;
  Status chooseRoot(const std::vector<std::string>& path, std::chrono::seconds timeout,
                    const std::function<void()>& whileWaiting, std::string& message,
                    const OnDirectory& onDirectory = nullptr);
  // A healthy MDS may first have to evict a client that holds a directory of that path.
  static constexpr std::chrono::seconds kEvictionWait{30};

  // Whether the upper cache may store these attributes. Hold `answering` until it has them.
  static bool admitsAttributes(Inode& inode, const Inodes::Taken& taken,
                               const Coherence::Answering& answering);

  // A mutation may have taken effect after its caller had left. No recall reports that, so this
  // drops all caches.
  void forgetLateMutation() override;

 private:
  void sessionOpened(SessionId session, uint32_t epoch, bool fresh,
                     std::vector<InodeId> removed) override;
  void sessionInherited(uint16_t mdt, BootClock::time_point until) override;
  void mapChanged(ClusterMap map) override;
  void recalled(uint16_t mdt, const std::vector<Recall>& recalls, Forgotten done) override;
  void trusted(uint16_t mdt, BootClock::time_point until) override;
  void lapsed(uint16_t mdt) override;
  std::optional<std::vector<OpenFile>> beginIdle(uint16_t mdt,
                                                 BootClock::duration unusedFor) override;
  void delegationsLost(uint16_t mdt) override;
  void endIdle(uint16_t mdt) override { idleGate_.open(mdt); }
  void denied(uint16_t mdt) override;
  void tellWrites(InodeId inode) override { inodes_.tellWrites(inode); }
  void grown(InodeId inode, uint64_t sizeBytes, std::function<void(bool)> done) override;
  OpenFile uses(InodeId inode) override;
  ReportOp written(InodeId inode) override;
  void writeBack(InodeId inode, std::function<void()> done) override;
  bool isWriteBackStuck(InodeId inode) override;
  bool hasBufferedWrites() override { return !files_.writeBack().isEmpty(); }
  std::vector<OpenFile> openFiles(uint16_t mdt) override { return inodes_.openFiles(mdt); }
  std::vector<OpenFile> openAmong(const std::vector<InodeId>& inodes) override {
    return inodes_.openAmong(inodes);
  }
  std::vector<FileLock> heldLocks(uint16_t mdt) override;
  void pauseWrites(InodeId inode, bool sync, std::function<void(bool)> done) override;
  void holdRecalled(InodeId directory) override;
  void batchDiverged(const std::vector<BatchedChange>& changes, int error) override;

  void loseLocks(uint16_t mdt);
  // Runs `next` after what callers who were killed have left under way, of this file or of names.
  void afterAbandoned(InodeId id, std::function<void()> next);
  void allowCaching();
  void tick();

  // Of the MDS thread.
  std::set<uint16_t> hadSession_;                      // MDTs
  std::map<uint16_t, BootClock::time_point> trusted_;  // until when each
  std::set<uint16_t> lapsed_;                          // that have said nothing for too long

  std::array<std::atomic<bool>, kMdtsMax> knownMdts_{};
  const std::shared_ptr<auth::Keyring> keyring_;
  const bool writesBack_, rootQuota_;
  RecordFile* const records_;
  const std::optional<std::chrono::milliseconds> softTimeout_;
  UpperCache* upper_ = nullptr;
  std::function<void()> onTick_;
  Statistics statistics_;
  Inodes inodes_{records_};
  HeldLocks heldLocks_{records_};
  Coherence coherence_;
  IdleGate idleGate_;
  DataTags dataTags_;
  AbandonedChanges abandonedChanges_;
  RemovalNumbers removalNumbers_;
  Alarms alarms_;
  Outstanding recalls_, inheritedCaches_;
  std::unique_ptr<ChainDemand> demand_;
  std::unique_ptr<DataClient> data_;
  std::unique_ptr<MdsClient> mds_;
  std::unique_ptr<SnapshotPin> snapshot_;
  AccessTimes accessTimes_;
  std::unique_ptr<ReadHeat> heat_;
  std::unique_ptr<ActivityMeter> activity_;
  AppendTurns appendTurns_;
  FileIo files_;
  MappedWrites mappedWrites_{files_.writes(), alarms_};
  LostChanges lostChanges_{*mds_, inodes_, alarms_, statistics_};
  FileLocks locks_;
  std::unique_ptr<DiskCache> diskCache_;
  NamesAhead namesAhead_{*mds_, inodes_, coherence_};
  WalkAhead walkAhead_{*mds_, inodes_, coherence_};
  ReadAhead readAhead_{files_.reads(), coherence_, statistics_};
  SmallFiles smallFiles_{inodes_, coherence_, readAhead_};
  OpenAhead openAhead_{*mds_, inodes_, namesAhead_, readAhead_, smallFiles_};
  ImportAhead importAhead_{*mds_, inodes_, coherence_, readAhead_, smallFiles_};

  bool isRunning_ = false;
  Alarms reporter_{nullptr, [this] { tick(); }};  // not alarms_, because a tick can take long
};

}  // namespace trainfs::client
