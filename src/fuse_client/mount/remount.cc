#include "fuse_client/mount/remount.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mount.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <sstream>

#include "fuse_client/mount/mount_control.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::client {

namespace {

constexpr unsigned kPatienceSeconds = 30;  // for the mount to answer

// As mount(8) says them. The last one that is given counts.
struct Flag {
  const char* on;
  const char* off;
  unsigned long bit;
};
constexpr Flag kFlags[] = {
    {"ro", "rw", MS_RDONLY},           {"nosuid", "suid", MS_NOSUID},
    {"nodev", "dev", MS_NODEV},        {"noexec", "exec", MS_NOEXEC},
    {"sync", "async", MS_SYNCHRONOUS}, {"dirsync", "", MS_DIRSYNC},
    {"noatime", "atime", MS_NOATIME},  {"nodiratime", "diratime", MS_NODIRATIME},
    {"nosymfollow", "symfollow", 256},  // MS_NOSYMFOLLOW, since Linux 5.10
};

// What the mount itself has to know of them, too.
std::string forTheMount(unsigned long flags) {
  std::string words;
  for (auto& flag : kFlags)
    if (flags & flag.bit & (MS_RDONLY | MS_NOATIME | MS_NODIRATIME | MS_SYNCHRONOUS | MS_DIRSYNC))
      words += std::string(",") + flag.on;
  return words;
}

class Root {
 public:
  explicit Root(const std::string& mountPoint) {
    // Whoever asks a mount whose servers are away waits; a signal ends that.
    struct sigaction interrupt{};
    interrupt.sa_handler = [](int) {};
    sigaction(SIGALRM, &interrupt, nullptr);
    alarm(kPatienceSeconds);
    fd_ = Descriptor(open(mountPoint.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  }
  ~Root() { alarm(0); }

  std::string call(unsigned command, ControlText& text) {
    if (fd_ && ioctl(*fd_, command, &text) == 0) return {};
    if (errno == EINTR)
      return "the client did not respond within " + std::to_string(kPatienceSeconds) + " seconds";
    if (errno == ENOTTY)
      return "the running trainfs-client is a different version that does not support remount";
    return std::strerror(errno);
  }

 private:
  Descriptor fd_;
};

std::string changeFlags(const std::string& mountPoint, unsigned long flags) {
  // Without a word about access times the kernel would leave them as they are.
  flags |= MS_REMOUNT | MS_RELATIME;
  if (::mount("none", mountPoint.c_str(), nullptr, flags, nullptr) == 0) return {};
  std::string why = std::strerror(errno);
  if (errno == EBUSY) why += " (files are open for writing)";
  return "remount " + mountPoint + ": " + why;
}

}  // namespace

unsigned long mountFlags(const MountLine& line) {
  unsigned long flags = 0;
  std::istringstream words(line.options + "," + line.superOptions);
  for (std::string word; std::getline(words, word, ',');)
    for (auto& flag : kFlags)
      if (word == flag.on) flags |= flag.bit;
  return flags;
}

unsigned long mountFlags(const MountOptions& options) {
  unsigned long flags = options.readOnly ? MS_RDONLY : 0;
  for (auto& option : options.kernelOptions)
    for (auto& flag : kFlags) {
      if (option == flag.on) flags |= flag.bit;
      if (option == flag.off) flags &= ~flag.bit;
    }
  return flags;
}

bool isMountedAlready(const MountOptions& options) {
  auto there = mountAt(options.mountPoint);
  if (!there || there->type != kMountType || there->source != options.source ||
      mountFlags(*there) != mountFlags(options))
    return false;
  ControlText text{};
  return Root(options.mountPoint).call(kGetOptions, text).empty() &&
         text.text == optionList(options);
}

std::string remount(const std::string& source, const std::string& mountPoint,
                    const std::vector<std::string>& lists, bool sloppy) {
  auto there = mountAt(mountPoint);
  if (!there || there->type != kMountType)
    return "no trainfs file system is mounted at " + mountPoint + ": nothing to remount";
  if (!source.empty() && source != there->source)
    return there->source + " is mounted at " + mountPoint + ", not " + source;
  Root root(mountPoint);
  ControlText text{};
  if (auto wrong = root.call(kGetOptions, text); !wrong.empty()) return mountPoint + ": " + wrong;

  MountOptions present;
  if (auto wrong = parseOptionList(text.text, false, present); !wrong.empty()) return wrong;
  present.readOnly = mountFlags(*there) & MS_RDONLY;
  MountOptions wanted = present;
  for (auto& list : lists)
    if (auto wrong = parseOptionList(list, sloppy, wanted); !wrong.empty()) return wrong;
  MountOptions listed = present;
  parseOptionList(optionsInFstab(mountPoint), true, listed);
  for (auto& option : leaveFixed(present, listed, wanted))
    std::fprintf(stderr, "%s: the fstab setting of %s takes effect at the next mount\n",
                 mountPoint.c_str(), option.c_str());
  if (auto wrong = checkRemount(present, wanted); !wrong.empty()) return wrong;

  // mount(8) says all flags that shall be, and nothing of one that was taken back.
  auto before = mountFlags(*there), flags = mountFlags(wanted);
  if (auto wrong = changeFlags(mountPoint, flags); !wrong.empty()) return wrong;
  auto changes = optionList(wanted) + forTheMount(flags);
  text = {};
  changes.copy(text.text, sizeof text.text - 1);
  auto wrong = root.call(kChangeOptions, text);
  if (wrong.empty()) wrong = text.text;
  if (wrong.empty()) return {};
  changeFlags(mountPoint, before);
  return mountPoint + ": " + wrong;
}

}  // namespace trainfs::client
