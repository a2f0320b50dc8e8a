#include "fuse_client/mount/mount_options.h"

#include <algorithm>
#include <span>
#include <string_view>

#include "base/version.h"
#include "fuse_client/mount/lustre_options.h"
#include "process/mount_source.h"
#include "trainfs/base/logging.h"

namespace trainfs::client {

namespace {

constexpr const char* kUsage =
    "usage: trainfs-client [-fnrsvwh] [--check] [-o OPTIONS] [--key FILE] [--log-file FILE] "
    "[--log-level LEVEL] HOST[:PORT][,HOST...]:/FSNAME[/DIRECTORY] MOUNTPOINT\n"
    "Mounts a trainfs file system. See trainfs-client(8) and mount.trainfs(8).\n"
    "  -f            stay in the foreground\n"
    "  -v            report which kernel features are in use, and why others are not\n"
    "  -s            ignore unknown mount options\n"
    "  -n            ignored; accepted for compatibility with mount(8)\n"
    "  -r, -w        same as -o ro, -o rw\n"
    "  --check       validate the command line and exit\n"
    "  -o OPTIONS    mount options, separated by commas\n"
    "  --key FILE    same as -o key=FILE\n"
    "  --log-file FILE, --log-level trace|debug|info|warning|error|off\n"
    "  --version, --help\n";

std::string mountOptionHelp() {
  return "Mount options:\n" + optionHelp() +
         "  user_xattr, acl, lazystatfs  always on; accepted as in Lustre\n"
         "  ro, rw, noatime, nosuid, nodev, noexec, remount, _netdev, nofail, ...  see mount(8)\n"
         "Switches also take a value (writeback=off); sizes and durations take units (4M, 10m).\n"
         "Examples:\n"
         "  mount -t trainfs mds1:/trainfs /mnt/trainfs\n"
         "  mount -t trainfs mds1:/trainfs/datasets /data -o ro,uring=auto,readahead_kb=16384\n"
         "  mount -t trainfs mds1:/trainfs/datasets/.snapshots/v3 /data -o snapshot\n"
         "  mount -t trainfs mds1@tcp:mds2@tcp:/trainfs /mnt/trainfs -o flock,user_xattr\n"
         "  mds1:/trainfs /mnt/trainfs trainfs _netdev,nofail,bg,x-systemd.mount-timeout=infinity "
         "0 0"
         "  (in /etc/fstab)\n";
}

// Options of mount(8) that mean nothing to the file system itself, or that FUSE always does that
// way.
constexpr std::string_view kIgnored[] = {
    "defaults", "auto",       "noauto",        "user",       "nouser",     "users",
    "nousers",  "owner",      "noowner",       "group",      "nogroup",    "_netdev",
    "nofail",   "norelatime", "nostrictatime", "lazytime",   "nolazytime", "default_permissions",
    "silent",   "loud",       "iversion",      "noiversion", "mand",       "nomand"};
// Passed on. suid, dev and atime are what a mount starts from, so only their opposites change
// anything, and they those.
constexpr std::string_view kForKernel[] = {
    "suid",    "nosuid", "dev",     "nodev",    "exec",       "noexec",    "sync",       "async",
    "dirsync", "atime",  "noatime", "diratime", "nodiratime", "symfollow", "nosymfollow"};
// There is one kind of access times, whichever is asked for.
constexpr std::string_view kKindsOfAtime[] = {"relatime", "strictatime"};
constexpr std::string_view kForOthersPrefix[] = {"x-", "X-", "comment="};
// How the kernel shows a mount, which mount(8) hands back when it is to be changed.
constexpr std::string_view kShownPrefix[] = {
    "user_id=", "group_id=", "rootmode=", "fd=", "max_read=", "blksize="};
constexpr std::string_view kForKernelPrefix[] = {
    "context=", "fscontext=", "defcontext=", "rootcontext="};

template <typename Range>
bool contains(const Range& range, std::string_view text) {
  return std::find(std::begin(range), std::end(range), text) != std::end(range);
}

bool startsWithAny(std::string_view text, std::span<const std::string_view> prefixes) {
  return std::any_of(prefixes.begin(), prefixes.end(),
                     [&](auto prefix) { return text.starts_with(prefix); });
}

std::string parseOption(std::string_view option, bool sloppy, MountOptions& options) {
  if (option.empty() || contains(kIgnored, option) || startsWithAny(option, kForOthersPrefix))
    return {};
  if (option == "ro" || option == "rw") {
    options.readOnly = option == "ro";
    return {};
  }
  if (option == "remount") return options.remount = true, "";
  if (contains(kKindsOfAtime, option)) option = "atime";
  if (startsWithAny(option, kShownPrefix)) return {};
  if (contains(kForKernel, option) || startsWithAny(option, kForKernelPrefix)) {
    std::erase(options.kernelOptions, "no" + std::string(option));
    options.kernelOptions.emplace_back(option);
    return {};
  }
  auto equals = option.find('=');
  auto value = equals == option.npos ? std::nullopt : std::optional(option.substr(equals + 1));
  auto name = option.substr(0, equals);
  if (auto wrong = setOption(OptionsOf::kMount, name, value, options)) return *wrong;
  if (auto wrong = checkLustreOption(name, value.value_or("on")))
    return sloppy ? std::string() : *wrong;
  return sloppy ? std::string() : "unknown mount option '" + std::string(option) + "'";
}

}  // namespace

std::string parseSource(const std::string& source, MountOptions& options) {
  MountSource parsed;
  if (auto wrong = parseMountSource(source, parsed); !wrong.empty()) return wrong;
  options.source = source;
  options.servers = std::move(parsed.servers);
  options.fsname = std::move(parsed.fsname);
  options.directory = std::move(parsed.directory);
  return {};
}

std::string parseOptionList(const std::string& list, bool sloppy, MountOptions& options) {
  // A value in double quotes, as SELinux contexts have it, may hold commas.
  std::string option;
  bool quoted = false;
  for (size_t i = 0; i <= list.size(); ++i) {
    if (i < list.size() && list[i] == '"') {
      quoted = !quoted;
    } else if (i == list.size() || (list[i] == ',' && !quoted)) {
      if (auto wrong = parseOption(option, sloppy, options); !wrong.empty()) return wrong;
      option.clear();
      continue;
    }
    option += list[i];
  }
  return {};
}

std::string checkTogether(const MountOptions& options) {
  if (options.cacheBytes != 0 && options.cacheDirectory.empty())
    return "option cache_size is the size of the disk cache, and requires cache_dir=DIRECTORY";
  if (!options.passthrough || (options.readOnly && options.localReads)) return {};
  return "option passthrough requires a read-only mount (ro) with local_reads";
}

std::string checkRemount(const MountOptions& present, const MountOptions& wanted) {
  if (present.hasReadOnlyKey && !wanted.readOnly)
    return "the mount's key is read-only; remount with the option ro";
  if (present.snapshot && !wanted.readOnly)
    return "a snapshot is read-only; remount with the option ro";
  std::string first;
  for (const auto& option : optionTable())
    if (first.empty() && !option.has(Option::kRemount) &&
        option.show(wanted) != option.show(present))
      first = option.describe();
  for (auto& option : wanted.kernelOptions)
    if (first.empty() && startsWithAny(option, kForKernelPrefix)) first = option;
  if (first.empty()) return checkTogether(wanted);
  return "option " + first + " cannot be changed by remount; unmount and mount again";
}

std::vector<std::string> leaveFixed(const MountOptions& present, const MountOptions& listed,
                                    MountOptions& wanted) {
  std::vector<std::string> left;
  for (const auto& option : optionTable()) {
    const auto value = option.show(wanted);
    if (option.has(Option::kRemount) || value == option.show(present) ||
        value != option.show(listed))
      continue;
    option.value.copy(present, wanted);
    left.push_back(option.describe());
  }
  std::erase_if(wanted.kernelOptions, [&](auto& option) {
    return startsWithAny(option, kForKernelPrefix) && contains(listed.kernelOptions, option);
  });
  return left;
}

std::optional<MountUsage> parseMountOptions(int argc, const char* const* argv,
                                            MountOptions& options) {
  auto wrong = [](const std::string& text) {
    return MountUsage{kExitUsage, "trainfs-client: " + text + "\nTry 'mount.trainfs --help'.\n"};
  };
  std::vector<std::string> places;
  for (int i = 1; i < argc; ++i) {
    std::string argument = argv[i];
    auto takesValue = [&](const char* name, std::string& value) {
      std::string assigned = std::string(name) + "=";
      if (argument.starts_with(assigned)) return value = argument.substr(assigned.size()), true;
      if (argument != name || i + 1 == argc) return false;
      return value = argv[++i], true;
    };
    std::string value;
    if (argument == "--check") {
      options.checkOnly = true;
      continue;
    }
    if (argument == "--help" || argument == "-h") return MountUsage{0, kUsage + mountOptionHelp()};
    if (argument == "--list-options") return MountUsage{0, mountOptionHelp()};
    if (argument == "--list-options=volume") return MountUsage{0, volumeOptionNames()};
    if (argument == "--version")
      return MountUsage{0, versionLine("trainfs-client " TRAINFS_VERSION) + "\n"};
    if (takesValue("--log-file", options.logFile) || takesValue("--log-level", options.logLevel))
      continue;
    if (takesValue("--key", value)) {
      if (auto text = *setOption(OptionsOf::kMount, "key", value, options); !text.empty())
        return wrong(text);
      options.lists.push_back("key=" + value);
    } else if (takesValue("-o", value)) {
      options.lists.push_back(value);
    } else if (argument.starts_with("-o") && argument.size() > 2) {
      options.lists.push_back(argument.substr(2));
    } else if (argument.size() > 1 && argument[0] == '-' &&
               argument.find_first_not_of("fnrsvw", 1) == argument.npos) {
      options.foreground |= argument.find('f') != argument.npos;
      options.verbose |= argument.find('v') != argument.npos;
      options.sloppy |= argument.find('s') != argument.npos;
      if (argument.find('r') != argument.npos) options.lists.push_back("ro");
      if (argument.find('w') != argument.npos) options.lists.push_back("rw");
    } else if (argument.starts_with('-')) {
      return wrong("unknown argument '" + argument + "'");
    } else {
      places.push_back(argument);
    }
  }
  for (auto& list : options.lists)
    if (auto text = parseOptionList(list, options.sloppy, options); !text.empty())
      return wrong(text);
  options.readOnly |= options.snapshot;  // mount(8) adds rw by itself
  if (!isLogLevel(options.logLevel))
    return wrong("--log-level takes trace, debug, info, warning, error or off, not '" +
                 options.logLevel + "'");
  // Of a mount that is there, the place says all.
  if (options.remount && places.size() == 1) places.insert(places.begin(), "");
  if (places.size() != 2) return wrong("a source and a mount point are required");
  if (!places[0].empty() || !options.remount)
    if (auto text = parseSource(places[0], options); !text.empty()) return wrong(text);
  if (!options.remount)
    if (auto text = checkTogether(options); !text.empty()) return wrong(text);
  options.mountPoint = places[1];
  return std::nullopt;
}

}  // namespace trainfs::client
