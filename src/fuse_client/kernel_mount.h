// The FUSE mount itself: made, served by its threads, unmade.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/kernel/receive_loop.h"
#include "fuse_client/mount/hidden_mount.h"
#include "fuse_client/mount/mount_options.h"
#include "fuse_client/mount/own_mount.h"
#include "fuse_client/restart/channel.h"
#include "trainfs/base/descriptor.h"

struct fuse_session;

namespace trainfs::client {

class KernelMount {
 public:
  // Throws std::runtime_error with the reason. `ended` runs once the kernel has let the mount go,
  // on a thread of this.
  KernelMount(FuseMount& mount, const MountOptions& options, std::function<void()> ended);
  // Adopts the mount of an earlier process, and never touches it. It receives nothing until serve().
  KernelMount(FuseMount& mount, const MountOptions& options, MountDescriptors inherited,
              std::function<void()> ended);
  void serve(std::vector<RequestRecord> repeated);
  // Ends the threads; requests that are still unanswered stay answerable until destroySession.
  ~KernelMount();

  // Waits until the mount serves, then gives it its read-ahead.
  void settle();
  // After that: opens abortFile(). Returns what is wrong, or an empty string.
  std::string prepareAbort();
  int abortFile() const { return *abortFile_; }  // see abort_watch.h; it may be -1
  int device() const;
  bool isConnected() const { return ownMount_.isConnected(); }  // not after stop()
  ReceiveLoop& loop() { return *loop_; }
  const std::string& mountPoint() const { return mountPoint_; }
  // Takes it out of the tree, also when it is busy. The kernel may have pages to write first: if
  // that is not done within `patience`, it goes on.
  void detach(std::chrono::milliseconds patience);
  // Ends the threads and the connection to the kernel: whoever still waits for an answer is told
  // that there will be none. Waits for no server.
  void stop();

  // Returns what is wrong, or an empty string.
  std::string setReadahead(uint32_t kib);

  // For -v: what of the kernel is in use, and why not.
  std::string describe() const;

 private:
  std::string prepareUring();
  void makeSession();
  bool mountSession();
  void attach(int device);
  void settleDevice(dev_t device);
  void settleUring();
  void dropUnleasedNames();
  void chooseLookupCache();
  void noUring(const std::string& reason);

  FuseMount& mount_;
  const MountOptions& options_;
  const std::function<void()> ended_;
  std::string mountPoint_;  // absolute
  OwnMount ownMount_;
  std::unique_ptr<HiddenMount> hidden_;  // of a snapshot, until settle()
  fuse_session* session_ = nullptr;
  bool uring_ = false;         // asked of the kernel
  std::string readaheadFile_;  // of the kernel
  uint32_t connection_ = 0;
  Descriptor abortFile_;
  std::unique_ptr<ReceiveLoop> loop_;
};

}  // namespace trainfs::client
