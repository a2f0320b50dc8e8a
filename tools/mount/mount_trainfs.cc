// mount.trainfs: what mount(8) runs for `mount -t trainfs` (mount(8), "External helpers").
// Translates its arguments to those of trainfs-client, runs it, and translates its exit status.
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <string>
#include <vector>

#include "base/version.h"

namespace {

// mount(8), "Exit status". The first also stands for missing permissions.
constexpr int kMountUsage = 1, kMountSystemError = 2, kMountFailure = 32;
constexpr int kClientUsage = 2;  // trainfs-client(8)

constexpr const char* kHelp =
    "usage: mount.trainfs HOST[:PORT][,HOST...]:/FSNAME[/DIRECTORY] MOUNTPOINT [-fnrsvw] [-o "
    "OPTIONS] [--key FILE]\n"
    "Usually run by mount(8): mount -t trainfs HOST:/FSNAME MOUNTPOINT. See mount.trainfs(8).\n";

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
int translate(int argc, char** argv, std::vector<std::string>& forClient) {
  int places = 0;
  for (int i = 1; i < argc; ++i) {
    std::string argument = argv[i];
    if (argument == "-o" || argument == "-t" || argument == "-N" || argument == "--key") {
      if (i + 1 == argc) return usage(argument + " needs a value");
      std::string value = argv[++i];
      if (argument == "-N") return usage("other mount namespaces (-N) are not supported");
      if (argument != "-t") forClient.insert(forClient.end(), {argument, value});
    } else if (argument.starts_with("--key=")) {
      forClient.push_back(argument);
    } else if (argument.starts_with('-') &&
               argument.find_first_not_of("fnrsvw", 1) == argument.npos) {
      for (char flag : argument.substr(1)) {
        forClient.push_back(flag == 'f' ? "--check" : std::string("-") + flag);
      }
    } else if (argument.starts_with('-')) {
      return usage("unknown argument '" + argument + "'");
    } else {
      if (places++ == 0 && isDevice(argument)) return refuseDevice(argument.c_str());
      forClient.push_back(argument);
    }
  }
  return places == 2 ? 0 : usage("a source and a mount point are required");
}

// From where this program was built, beside it, or from where both were installed; else wherever
// PATH has it.
void becomeClient(std::vector<std::string> arguments) {
  std::vector<char*> argv;
  std::string name = "trainfs-client";
  argv.push_back(name.data());
  for (auto& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  char self[4096];
  ssize_t length = readlink("/proc/self/exe", self, sizeof self);
  if (length > 0) {
    std::string directory(self, static_cast<size_t>(length));
    directory.erase(directory.rfind('/'));
    for (auto place : {"/../src/fuse_client/trainfs-client", "/trainfs-client"})
      execv((directory + place).c_str(), argv.data());
  }
  execv(TRAINFS_CLIENT_INSTALLED, argv.data());
  execvp(name.c_str(), argv.data());
}

// The client returns when the mount is ready, and leaves a daemon behind.
int runClient(const std::vector<std::string>& arguments) {
  std::signal(SIGCHLD, SIG_DFL);
  pid_t child = fork();
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGTERM);  // the daemon does not inherit this
    becomeClient(arguments);
    std::fprintf(stderr, "mount.trainfs: cannot run trainfs-client: %s\n", std::strerror(errno));
    _exit(kMountFailure);
  }
  int status = 0;
  if (child < 0 || waitpid(child, &status, 0) < 0) {
    std::fprintf(stderr, "mount.trainfs: cannot run trainfs-client: %s\n", std::strerror(errno));
    return kMountSystemError;
  }
  if (WIFSIGNALED(status)) {
    std::fprintf(stderr, "mount.trainfs: trainfs-client was terminated by a signal: %s\n",
                 strsignal(WTERMSIG(status)));
    return kMountFailure;
  }
  if (WEXITSTATUS(status) == 0) return 0;
  return WEXITSTATUS(status) == kClientUsage || geteuid() != 0 ? kMountUsage : kMountFailure;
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
  std::vector<std::string> forClient;
  if (int status = translate(argc, argv, forClient); status != 0) return status;
  return runClient(forClient);
}
