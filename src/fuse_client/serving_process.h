// One client process, from mounting or taking over until it unmounts or hands over. Main thread.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "auth/keyring.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/kernel_mount.h"
#include "fuse_client/mount/daemon.h"
#include "fuse_client/mount/mount_control.h"
#include "fuse_client/mount_end.h"
#include "fuse_client/restart/supervisor.h"
#include "trainfs/process/metrics.h"

namespace trainfs::client {

// Call it before the current directory changes. Throws with what is wrong.
std::shared_ptr<auth::Keyring> openKeyring(MountOptions& options);

class ServingProcess {
 public:
  ServingProcess(MountOptions options, SupervisorLink supervisor);

  // One of these comes first. They end the process if they fail.
  void mount(std::shared_ptr<auth::Keyring> keyring, const std::string& directory, Daemon& daemon);
  void takeOver();

  [[noreturn]] void serve();

 private:
  struct Restart {
    RequestPtr request;
    std::chrono::milliseconds timeout;
  };

  void makeMount(std::shared_ptr<auth::Keyring> keyring);
  std::string openDiskCache();  // returns what is wrong
  void mountInKernel();
  void inherit(MountDescriptors descriptors, bool isWary);
  void startMetrics();
  void noteEnded() const;
  void askForRestart(RequestPtr request, std::chrono::milliseconds timeout);
  void restartIfAsked();
  int takeSignal();
  void waitForEnd();
  bool leaveKernel(const WaitForForce& waitForForce);  // false: it has dropped dirty pages

  MountOptions options_;
  SupervisorLink supervisor_;
  const Descriptor signals_, ended_, restartAsked_;
  std::unique_ptr<MountRecords> records_;
  std::optional<MountControl> control_;
  std::unique_ptr<FuseMount> fuse_;
  std::unique_ptr<KernelMount> kernel_;
  std::unique_ptr<MetricsEndpoint> metrics_;
  std::mutex restartMutex_;
  std::optional<Restart> restart_;
};

}  // namespace trainfs::client
