// The root object of a mount: the client library, and the state that only the kernel needs. It is
// libfuse's user data. main() creates it, and it outlives the FUSE session.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

#include "client/base/buffer_pool.h"
#include "client/base/places.h"
#include "client/client.h"
#include "client/move/unsharer.h"
#include "fuse_client/handlers/in_flight.h"
#include "fuse_client/handlers/interrupt_watch.h"
#include "fuse_client/handlers/unmount_requests.h"
#include "fuse_client/kernel/directory_offers.h"
#include "fuse_client/kernel/handle_table.h"
#include "fuse_client/kernel/implicit_handles.h"
#include "fuse_client/kernel/inherited_sizes.h"
#include "fuse_client/kernel/invalidator.h"
#include "fuse_client/kernel/kernel_features.h"
#include "fuse_client/kernel/moved_directories.h"
#include "fuse_client/kernel/resizes.h"
#include "fuse_client/kernel/second_tries.h"
#include "fuse_client/kernel/size_refresh.h"
#include "fuse_client/kernel/snapshot_cache.h"
#include "fuse_client/kernel/streaming.h"
#include "fuse_client/kernel/told_directories.h"
#include "fuse_client/kernel/wanted_mdts.h"
#include "fuse_client/mount/mount_control.h"
#include "fuse_client/mount/mount_options.h"
#include "fuse_client/move/move_jobs.h"
#include "fuse_client/relay/relay.h"
#include "fuse_client/restart/request_journal.h"
#include "fuse_client/shared_buffers/shared_buffers.h"
#include "fuse_client/throttle/restore_waits.h"
#include "fuse_client/throttle/throttle.h"

namespace trainfs::client {

inline constexpr uint32_t kRequestBytesMax = 1 << 20;  // data of one read or write request
// Reads and writes in flight, each with a buffer. A thread has one at a time, so this many threads
// can wait for an unreachable OST before further requests are rejected.
inline constexpr uint32_t kTransfersMax = 2048;

class FuseMount {
 public:
  // Gets the requests of `tfs client restart`, with their timeouts, and must not block.
  using Restart = std::function<void(std::shared_ptr<Request>, std::chrono::milliseconds)>;

  FuseMount(const MdsClientOptions& mds, const DataClientOptions& data, const MountOptions& options,
            MountRecords& records, MountControl& control, Restart restart);
  ~FuseMount();
  FuseMount(const FuseMount&) = delete;
  FuseMount& operator=(const FuseMount&) = delete;

  void start();  // the client
  // Notes where MDT0 is served now, for a successor. It also happens every few seconds.
  void recordServers();

  // Applies the options that a remount can change.
  void follow(const MountOptions& options);

  Client& client() { return client_; }
  MountRecords& records() { return records_; }
  RequestJournal& journal() { return journal_; }
  HandleTable& handles() { return handles_; }
  ImplicitHandles& implicitHandles() { return implicitHandles_; }
  InheritedSizes& inheritedSizes() { return inheritedSizes_; }
  Resizes& resizes() { return resizes_; }
  SizeRefresh& sizeRefresh() { return sizeRefresh_; }
  Invalidator& invalidator() { return invalidator_; }
  BufferPool& buffers() { return *buffers_; }
  Places& transfers() { return *transfers_; }
  RestoreWaits& restoreWaits() { return restoreWaits_; }
  InFlight& inFlight() { return inFlight_; }
  InterruptWatch& interrupts() { return interrupts_; }
  SecondTries& secondTries() { return secondTries_; }
  ToldDirectories& toldDirectories() { return toldDirectories_; }
  MovedDirectories& movedDirectories() { return movedDirectories_; }
  DirectoryOffers& directoryOffers() { return directoryOffers_; }
  WantedMdts& wantedMdts() { return wantedMdts_; }
  Streaming& streaming() { return streaming_; }
  KernelFeatures& kernelFeatures() { return kernelFeatures_; }
  MoveJobs& moveJobs() { return moveJobs_; }
  Relay& relay() { return relay_; }
  SharedBuffers& sharedBuffers() { return sharedBuffers_; }
  Throttle& throttle() { return throttle_; }
  UnmountRequests& unmountRequests() { return unmountRequests_; }
  Locking locking() const { return locking_; }
  bool isReadOnly() const { return readOnly_; }
  bool isSnapshot() { return client_.snapshot() != nullptr; }  // -o snapshot
  bool syncsDirectories() const { return syncsDirectories_; }  // -o sync or -o dirsync
  bool syncsWrites() const { return syncsWrites_; }            // -o sync
  std::atomic<dev_t>& device() { return device_; }  // st_dev of its files; 0: not known yet
  MountControl& control() { return control_; }
  const Restart& restart() const { return restart_; }

 private:
  std::string facts();

  MountRecords& records_;
  RequestJournal journal_{records_};
  // Before the client, because destroying the client ends the requests that it still holds.
  InFlight inFlight_;
  RestoreWaits restoreWaits_;
  Resizes resizes_{progressOf};
  MovedDirectories movedDirectories_;
  Client client_;
  HandleTable handles_{records_.file()};
  ImplicitHandles implicitHandles_{client_};
  InheritedSizes inheritedSizes_{client_.inheritedCaches(), client_.alarms()};
  SizeRefresh sizeRefresh_;
  Invalidator invalidator_{client_.inodes(), client_.statistics()};
  SnapshotCache snapshotCache_{invalidator_};
  const std::shared_ptr<BufferPool> buffers_;
  const std::shared_ptr<Places> transfers_ = std::make_shared<Places>(kTransfersMax);
  InterruptWatch interrupts_{inFlight_};
  SecondTries secondTries_{client_.files().handles()};
  ToldDirectories toldDirectories_;
  DirectoryOffers directoryOffers_;
  WantedMdts wantedMdts_;
  Streaming streaming_{client_.inodes(), client_.data()};
  KernelFeatures kernelFeatures_;
  MoveJobs moveJobs_;
  Unsharer unsharer_{client_};
  Relay relay_;
  SharedBuffers sharedBuffers_{client_, records_.file()};
  Throttle throttle_;
  UnmountRequests unmountRequests_{client_};
  const Locking locking_;
  std::atomic<bool> readOnly_{false}, syncsDirectories_{false}, syncsWrites_{false};
  std::atomic<dev_t> device_{0};
  MountControl& control_;
  const Restart restart_;
};

}  // namespace trainfs::client
