// mount.trainfs: what mount(8) runs for `mount -t trainfs` (mount(8), "External helpers").
// Translates its arguments to those of trainfs-client, runs it, and translates its exit status.
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>
#include <string>
#include <vector>

#include "base/version.h"
#include "client_process.h"
#include "retrying_mount.h"

namespace {

using namespace trainfs::mounting;

constexpr const char* kHelp =
    "usage: mount.trainfs HOST[:PORT][,HOST...]:/FSNAME[/DIRECTORY] MOUNTPOINT [-fnrsvw] [-o "
    "OPTIONS] [--key FILE]\n"
    "Usually run by mount(8): mount -t trainfs HOST:/FSNAME MOUNTPOINT. See mount.trainfs(8).\n"
    "Options for servers that are not up yet, as in NFS:\n"
    "  bg, fg                 retry in the background or in the foreground (default: one attempt)\n"
    "  retry=MINUTES          how long to retry (default: 10000 with bg, 2 with fg)\n";

int usage(const std::string& wrong) {
  std::fprintf(stderr, "mount.trainfs: %s\nTry 'mount.trainfs --help'.\n", wrong.c_str());
  return kMountUsage;
}

// In Lustre, mounting a device starts its server. mount(8) has already resolved UUID= and LABEL=.
bool isDevice(const std::string& source) {
  struct stat status{};
  if (source.find(":/") != source.npos) return false;
  return source.starts_with("/dev/") ||
         (stat(source.c_str(), &status) == 0 && S_ISBLK(status.st_mode));
}

int refuseDevice(const char* device) {
  std::fprintf(stderr,
               "mount.trainfs: %s is a device, and mount does not start trainfs targets.\n"
               "Run 'trainfs-oss %s' for an OST or 'trainfs-mds %s' for an MDT; the server mounts "
               "the device itself.\n"
               "To start it at boot, name the device in /etc/trainfs/NAME.toml and enable "
               "trainfs-oss@NAME or trainfs-mds@NAME; see trainfs.conf(5).\n",
               device, device, device);
  return kMountUsage;
}

// 0, or the status to end with. -f means "fake" here, and "foreground" to the client.
int translate(int argc, char** argv, MountRequest& request) {
  auto& forClient = request.forClient;
  int places = 0;
  for (int i = 1; i < argc; ++i) {
    std::string argument = argv[i];
    if (argument == "-o" || argument == "-t" || argument == "-N" || argument == "--key") {
      if (i + 1 == argc) return usage(argument + " needs a value");
      std::string value = argv[++i];
      if (argument == "-N") return usage("other mount namespaces (-N) are not supported");
      if (auto wrong = argument == "-o" ? takeRetryOptions(value, request.retry) : ""; !wrong.empty())
        return usage(wrong);
      if (argument != "-t") forClient.insert(forClient.end(), {argument, value});
    } else if (argument.starts_with("--key=")) {
      forClient.push_back(argument);
    } else if (argument.starts_with('-') &&
               argument.find_first_not_of("fnrsvw", 1) == argument.npos) {
      for (char flag : argument.substr(1)) {
        request.isFake |= flag == 'f';
        forClient.push_back(flag == 'f' ? "--check" : std::string("-") + flag);
      }
    } else if (argument.starts_with('-')) {
      return usage("unknown argument '" + argument + "'");
    } else {
      if (places++ == 0 && isDevice(argument)) return refuseDevice(argument.c_str());
      (places == 1 ? request.source : request.mountPoint) = argument;
      request.mountPointIndex = forClient.size();
      forClient.push_back(argument);
    }
  }
  return places == 2 ? 0 : usage("a source and a mount point are required");
}

}  // namespace

int main(int argc, char** argv) {
  if (argc == 2 && (std::strcmp(argv[1], "--help") == 0 || std::strcmp(argv[1], "-h") == 0)) {
    std::fputs(kHelp, stdout);
    std::fflush(stdout);
    runClient({"--list-options"});  // It reports its own failure.
    return 0;
  }
  if (argc == 2 && std::strcmp(argv[1], "--version") == 0) {
    std::puts(trainfs::versionLine("mount.trainfs " TRAINFS_VERSION).c_str());
    return 0;
  }
  MountRequest request;
  if (int status = translate(argc, argv, request); status != 0) return status;
  if (request.isFake || request.retry.isRemount || geteuid() != 0)
    return runClient(request.forClient);
  return request.retry.isGiven() ? mountWithRetries(request) : mountOnce(request);
}
