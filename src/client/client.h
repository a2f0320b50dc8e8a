// One mount: the parts, and what happens between them when the MDS calls. Made by main; outlives
// the FUSE session.
#pragma once

#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <thread>

#include "client/base/buffer_pool.h"
#include "client/base/outstanding.h"
#include "client/base/places.h"
#include "client/base/statistics.h"
#include "client/cache/coherence.h"
#include "client/cache/inodes.h"
#include "client/file/access_times.h"
#include "client/file/file_io.h"
#include "client/file/file_locks.h"
#include "client/file/held_locks.h"
#include "client/mds/mds_client.h"
#include "client/oss/data_client.h"
#include "client/prefetch/names_ahead.h"
#include "client/prefetch/open_ahead.h"
#include "client/prefetch/read_ahead.h"
#include "fuse_client/handlers/in_flight.h"
#include "fuse_client/handlers/interrupt_watch.h"
#include "fuse_client/kernel/fuse_passthrough.h"
#include "fuse_client/kernel/invalidator.h"
#include "fuse_client/kernel/kernel_features.h"
#include "fuse_client/kernel/second_tries.h"
#include "fuse_client/kernel/streaming.h"
#include "fuse_client/kernel/told_directories.h"
#include "fuse_client/kernel/wanted_mdts.h"
#include "fuse_client/mount/mount_control.h"
#include "fuse_client/mount/mount_options.h"

namespace trainfs::client {

inline constexpr uint32_t kRequestBytesMax = 1 << 20;  // data of one read or write request
// Reads and writes under way, each with a buffer. A thread has one at a time, so this many threads
// may wait for an OST that is away before others are refused.
inline constexpr uint32_t kTransfersMax = 2048;

class Client final : private MdsEvents {
 public:
  Client(const MdsClientOptions& mds, const DataClientOptions& data);
  ~Client() override;

  MdsClient& mds() { return *mds_; }
  DataClient& data() { return *data_; }
  Inodes& inodes() { return inodes_; }
  Coherence& coherence() { return coherence_; }
  FileIo& files() { return files_; }
  FileLocks& locks() { return locks_; }
  Passthrough& passthrough() { return passthrough_; }
  AccessTimes& accessTimes() { return accessTimes_; }
  SecondTries& secondTries() { return secondTries_; }
  ToldDirectories& toldDirectories() { return toldDirectories_; }
  WantedMdts& wantedMdts() { return wantedMdts_; }
  NamesAhead& namesAhead() { return namesAhead_; }
  ReadAhead& readAhead() { return readAhead_; }
  OpenAhead& openAhead() { return openAhead_; }
  Streaming& streaming() { return streaming_; }
  BufferPool& buffers() { return *buffers_; }
  Places& transfers() { return *transfers_; }
  InFlight& inFlight() { return inFlight_; }
  // Changes whose callers were killed before the answer came, and which may still happen: a server
  // that is away gets them when it is back. What comes later waits until their fate is known, so
  // that nobody who has seen a process end is surprised by it afterwards.
  Outstanding& abandonedChanges() { return abandonedChanges_; }
  // Recalls that are not answered yet.
  Outstanding& recalls() { return recalls_; }
  InterruptWatch& interrupts() { return *interrupts_; }
  Invalidator& invalidator() { return invalidator_; }

  KernelFeatures& kernelFeatures() { return kernelFeatures_; }
  Statistics& statistics() { return statistics_; }
  bool writesBack() const { return writesBack_; }

  // Before the kernel asks for anything.
  void setLocking(Locking locking) { locking_ = locking; }
  Locking locking() const { return locking_; }

  // Null: there is none. Before the kernel asks for anything.
  void setControl(MountControl* control) { control_ = control; }
  MountControl* control() { return control_; }

  // Makes a directory the root of the mount, before there is one: `path` is the names that lead to
  // it. Returns what is wrong, or an empty string.
  std::string chooseRoot(const std::vector<std::string>& path, std::chrono::seconds patience);

  // How long the kernel may keep a name that an answer tells of, in seconds.
  double nameTimeout(const ToldName& told, NameOf what, const Coherence::Answering& answering);

  // The mount is gone: reports what is left and ends the session. False: not within `patience`.
  bool finish(std::chrono::milliseconds patience);

 private:
  void sessionOpened(SessionId session, uint32_t epoch, bool fresh,
                     std::vector<InodeId> removed) override;
  void mapChanged(ClusterMap map) override;
  void recalled(const std::vector<Recall>& recalls, Forgotten done) override;
  void trusted(uint16_t mdt, BootClock::time_point until) override;
  void lapsed(uint16_t mdt) override;
  void tellWrites(InodeId inode) override { inodes_.tellWrites(inode); }
  ReportOp written(InodeId inode) override { return inodes_.unreported(inode); }
  void writeBack(InodeId inode, std::function<void()> done) override;
  std::vector<OpenFile> openFiles(uint16_t mdt) override { return inodes_.openFiles(mdt); }
  std::vector<OpenFile> openAmong(const std::vector<InodeId>& inodes) override {
    return inodes_.openAmong(inodes);
  }
  std::vector<FileLock> heldLocks(uint16_t mdt) override;

  void loseLocks(uint16_t mdt);
  // Runs `next` after what callers who were killed have left under way, of this file or of names.
  void afterAbandoned(InodeId id, std::function<void()> next);
  void allowCaching();
  void reportSome(std::shared_ptr<std::vector<InodePtr>> left, MdsClient::Urgency urgency,
                  std::function<void()> done);
  void reportNowAndThen();

  // Of the MDS thread.
  std::set<uint16_t> hadSession_;                      // MDTs
  std::map<uint16_t, BootClock::time_point> trusted_;  // until when each
  std::set<uint16_t> lapsed_;                          // that have said nothing for too long

  const bool writesBack_;
  Statistics statistics_;
  Inodes inodes_;
  HeldLocks heldLocks_;
  Coherence coherence_;
  Invalidator invalidator_;
  std::shared_ptr<BufferPool> buffers_;
  const std::shared_ptr<Places> transfers_ = std::make_shared<Places>(kTransfersMax);
  InFlight inFlight_;
  Outstanding abandonedChanges_;
  Outstanding recalls_;
  std::unique_ptr<InterruptWatch> interrupts_;
  std::unique_ptr<DataClient> data_;
  std::unique_ptr<MdsClient> mds_;
  AccessTimes accessTimes_;
  AppendTurns appendTurns_;
  FileIo files_;
  FileLocks locks_;
  Passthrough passthrough_{*data_, files_};
  SecondTries secondTries_{files_};
  ToldDirectories toldDirectories_;
  WantedMdts wantedMdts_;
  NamesAhead namesAhead_{*mds_, inodes_, coherence_};
  ReadAhead readAhead_{files_, coherence_, statistics_};
  OpenAhead openAhead_{*mds_, inodes_, namesAhead_, readAhead_};
  Streaming streaming_{inodes_, *data_};
  Locking locking_ = Locking::kCluster;
  KernelFeatures kernelFeatures_;
  MountControl* control_ = nullptr;

  std::mutex mutex_;
  std::condition_variable changed_;
  bool stopping_ = false;
  std::thread reporter_;
};

}  // namespace trainfs::client
