// umount.fuse.trainfs: what umount(8) runs for a trainfs mount. It waits until the servers have the
// client's changes, and then lets umount(8) do the rest. See docs/design/unmount.md.
#include <fcntl.h>
#include <sched.h>
#include <spawn.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <future>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "base/version.h"
#include "mounting/unmount_attributes.h"
#include "trainfs/base/descriptor.h"

namespace {

using namespace std::chrono_literals;
using namespace trainfs::mounting;
using trainfs::Descriptor;

constexpr int kUsage = 1, kSystemError = 2, kFailure = 32;  // as umount(8)
constexpr const char* kHelp =
    "usage: umount.fuse.trainfs MOUNTPOINT [-flnrv] [-N NAMESPACE] [-t TYPE]\n"
    "Run by umount(8). Waits until the servers have all changes, and unmounts.\n"
    "  -f  drop the changes that the servers do not take within 2 seconds, and list them\n"
    "  -l  do not wait; the client goes on sending\n"
    "See mount.trainfs(8).\n";

struct Unmount {
  std::string mountPoint, mountNamespace;
  std::string flags;  // one letter each

  bool has(char flag) const { return flags.find(flag) != std::string::npos; }
  void say(const std::string& text) const {
    std::fprintf(stderr, "umount: %s: %s\n", mountPoint.c_str(), text.c_str());
  }
};

struct Reply {
  int error = 0;
  std::string text = {};
};

bool parse(int argc, char** argv, Unmount& unmount) {
  for (int flag = 0; (flag = getopt(argc, argv, "-flnrvN:t:")) != -1;) {
    if (flag == '?' || (flag == 1 && !unmount.mountPoint.empty())) return false;
    if (flag == 1)
      unmount.mountPoint = optarg;
    else if (flag == 'N')
      unmount.mountNamespace = optarg;
    else if (flag != 't')
      unmount.flags += static_cast<char>(flag);
  }
  return !unmount.mountPoint.empty() && optind == argc;
}

// Returns the exit status, or -1 with errno.
int run(std::vector<std::string> words, int output = STDOUT_FILENO) {
  std::vector<char*> argv;
  for (auto& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  if (output != STDOUT_FILENO) posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
  pid_t child = 0;
  const int error = posix_spawn(&child, argv[0], &actions, nullptr, argv.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  errno = error;
  int status = 0;
  if (error != 0 || waitpid(child, &status, 0) < 0) return -1;
  return WIFEXITED(status) ? WEXITSTATUS(status) : kFailure;
}

int unmountNow(const Unmount& unmount) {
  std::vector<std::string> words{"/bin/umount", "-ic" + unmount.flags};
  if (!unmount.mountNamespace.empty()) words.push_back("-N" + unmount.mountNamespace);
  words.insert(words.end(), {"--", unmount.mountPoint});
  if (const int status = run(words); status >= 0) return status;
  unmount.say(std::string("cannot run /bin/umount: ") + std::strerror(errno));
  return kSystemError;
}

bool isShuttingDown() {
  std::array<int, 2> ends{};
  if (access("/run/systemd/system", F_OK) != 0 || pipe2(ends.data(), O_CLOEXEC | O_NONBLOCK) != 0)
    return false;
  const Descriptor from(ends[0]), to(ends[1]);
  run({"/bin/systemctl", "is-system-running"}, *to);
  std::string state(16, '\0');
  return read(*from, state.data(), state.size()) > 0 && state.starts_with("stopping");
}

Reply readAttribute(const Unmount& unmount, const char* name) {
  if (!unmount.mountNamespace.empty()) {
    const Descriptor space(open(unmount.mountNamespace.c_str(), O_RDONLY | O_CLOEXEC));
    if (!space || unshare(CLONE_FS) != 0 || setns(*space, CLONE_NEWNS) != 0) return {errno};
  }
  std::string text(kUnmountValueBytesMax, '\0');
  const ssize_t bytes =
      TEMP_FAILURE_RETRY(getxattr(unmount.mountPoint.c_str(), name, text.data(), text.size()));
  return bytes < 0 ? Reply{errno} : Reply{0, text.substr(0, bytes)};
}

// On a thread of its own, because the client may not reply.
std::future<Reply> ask(const Unmount& unmount, const char* name) {
  std::packaged_task<Reply()> task([unmount, name] { return readAttribute(unmount, name); });
  auto reply = task.get_future();
  std::thread(std::move(task)).detach();
  return reply;
}

// Prints the changes in the reply. True if it has none.
bool isClean(const Unmount& unmount, const Reply& reply, const std::string& label) {
  // The client is older, or the unmount is about to fail too.
  constexpr std::array kNothingToAsk{ENODATA, EOPNOTSUPP, ENOENT};
  if (std::ranges::count(kNothingToAsk, reply.error) != 0) return true;
  if (reply.error != 0)
    unmount.say(std::string("cannot confirm that the servers have all changes: ") +
                std::strerror(reply.error));
  std::istringstream lines(reply.text);
  for (std::string line; std::getline(lines, line);) unmount.say(label + line);
  return reply.error == 0 && reply.text.empty();
}

// Scripts that clean up after a dead client rely on the exit status.
int unmountDead(const Unmount& unmount) {
  unmount.say("the client has ended before; its log says whether the servers have all changes");
  return unmountNow(unmount);
}

int unmountAfterDrain(const Unmount& unmount) {
  auto drained = ask(unmount, isShuttingDown() ? kShutdownAttribute : kDrainAttribute);
  if (drained.wait_for(2s) != std::future_status::ready)
    unmount.say(
        "waiting for the servers to take the last changes; 'umount -l' leaves that to the client, "
        "and 'umount -f' drops them");
  const Reply first = drained.get();
  if (first.error == ENOTCONN) return unmountDead(unmount);
  const bool isComplete = isClean(unmount, first, {}) &&
                          isClean(unmount, ask(unmount, kLossesAttribute).get(), "lost: ");
  const int status = unmountNow(unmount);
  if (status != 0 || isComplete) return status;
  unmount.say("unmounted, but the servers may lack changes");
  return kFailure;
}

int unmountByForce(Unmount unmount) {
  bool isComplete = true;
  for (const auto& [name, label] :
       {std::pair(kForceAttribute, "dropped: "), std::pair(kLossesAttribute, "lost: ")}) {
    auto reply = ask(unmount, name);
    const bool hasReplied = reply.wait_for(5s) == std::future_status::ready;
    const Reply found = hasReplied ? reply.get() : Reply{ETIMEDOUT};
    if (found.error == ENOTCONN && isComplete) return unmountDead(unmount);
    isComplete &= isClean(unmount, found, label);
    if (hasReplied) continue;
    unmount.flags += 'l';  // The request keeps the mount busy.
    break;
  }
  const int status = unmountNow(unmount);
  return status != 0 || isComplete ? status : kFailure;
}

}  // namespace

int main(int argc, char** argv) {
  const std::string only = argc == 2 ? argv[1] : "";
  if (only == "--help" || only == "-h") {
    std::fputs(kHelp, stdout);
    return 0;
  }
  if (only == "--version") {
    std::puts(trainfs::versionLine("umount.fuse.trainfs " TRAINFS_VERSION).c_str());
    return 0;
  }
  Unmount unmount;
  if (!parse(argc, argv, unmount)) {
    std::fputs(kHelp, stderr);
    return kUsage;
  }
  std::signal(SIGCHLD, SIG_DFL);
  std::signal(SIGPIPE, SIG_IGN);  // A message without a reader must not leave the mount behind.
  if (geteuid() != 0) return unmountNow(unmount);
  if (unmount.has('f')) return unmountByForce(unmount);
  // After a lazy unmount at shutdown, the client would lose its network.
  return unmount.has('l') && !isShuttingDown() ? unmountNow(unmount) : unmountAfterDrain(unmount);
}
