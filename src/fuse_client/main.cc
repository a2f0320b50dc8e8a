// trainfs-client: mounts a trainfs file system. Wiring only.
#include <fcntl.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>
#include <filesystem>

#include "base/descriptor_limit.h"
#include "fuse_client/mount/abort_watch.h"
#include "fuse_client/mount/daemon.h"
#include "fuse_client/mount/mount_options.h"
#include "fuse_client/mount/remount.h"
#include "fuse_client/restart/supervisor.h"
#include "fuse_client/serving_process.h"
#include "trainfs/base/logging.h"

using namespace trainfs;
using namespace trainfs::client;

namespace {

constexpr std::chrono::seconds kMountPatience{10};  // for the kernel, once there is a session

int refuse(const std::string& reason) {
  std::fprintf(stderr, "trainfs-client: %s\n", reason.c_str());
  return 1;
}

// Nothing may touch the mount before this process serves it.
int takeOver(int argc, char** argv) {
  prctl(PR_SET_NAME, "trainfs-client");  // also if it was run by a descriptor
  fcntl(kSuccessorChannel, F_SETFD, FD_CLOEXEC);
  Channel channel{Descriptor(kSuccessorChannel)};
  MountOptions options;
  if (auto usage = parseMountOptions(argc, argv, options)) {
    channel.send(ChannelMessage::Type::kFailed, usage->text);
    return refuse(std::string(kTakeOverFlag) + " is only for the supervisor");
  }
  startLogging("trainfs-client", options.logLevel);
  ServingProcess process(std::move(options), {std::move(channel)});
  process.takeOver();
  process.serve();
}

}  // namespace

int main(int argc, char** argv) {
  if (isAbortWatch(argv[0])) return runAbortWatch();
  if (argc > 1 && std::strcmp(argv[1], kTakeOverFlag) == 0) return takeOver(argc - 1, argv + 1);
  MountOptions options;
  if (auto usage = parseMountOptions(argc, argv, options)) {
    std::fputs(usage->text.c_str(), usage->status == 0 ? stdout : stderr);
    return usage->status;
  }
  // The current directory will not be the caller's in the background.
  if (char* absolute = realpath(options.mountPoint.c_str(), nullptr)) {
    options.mountPoint = absolute;
    std::free(absolute);
  }
  std::error_code ignored;
  const auto here = std::filesystem::current_path(ignored);
  if (!options.logFile.empty()) options.logFile = here / options.logFile;
  if ((options.cacheDirectory + "/").starts_with(options.mountPoint + "/") &&
      !options.cacheDirectory.empty())
    return refuse("option cache_dir: " + options.cacheDirectory + " is inside the mount itself");
  if (options.checkOnly) return 0;
  if (geteuid() != 0)
    return refuse(
        "only root can mount trainfs: the servers trust the user IDs that a client sends");
  if (options.remount) {
    auto wrong = remount(options.source, options.mountPoint, options.lists, options.sloppy);
    return wrong.empty() ? 0 : refuse(wrong);
  }
  // Before the servers are asked, which can take long. A dead mount there gives another error.
  if (access(options.mountPoint.c_str(), F_OK) != 0 && errno == ENOENT)
    return refuse("mount point " + options.mountPoint + ": " + std::strerror(ENOENT));
  if (!options.foreground && isMountedAlready(options)) {
    std::fprintf(stderr, "trainfs-client: %s is already mounted at %s\n", options.source.c_str(),
                 options.mountPoint.c_str());
    return 0;
  }
  raiseDescriptorLimit();  // for the connections to many OSTs
  startLogging("trainfs-client", options.logLevel);
  std::shared_ptr<auth::Keyring> keyring;
  try {
    keyring = openKeyring(options);
  } catch (const std::exception& error) {
    return refuse(error.what());
  }
  // The timeout applies to the session, and then to the lookup of the directory.
  const std::chrono::seconds timeout(options.connectTimeoutSeconds);
  Daemon daemon(options.foreground, 2 * timeout + Client::kEvictionWait + kMountPatience,
                options.mountPoint);
  ServingProcess process(options, superviseFromHere({argv, argv + argc}, options, daemon));
  process.mount(std::move(keyring), here, daemon);
  process.serve();
}
