#include "fuse_client/mount/mount_options.h"

#include <spdlog/fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <functional>
#include <span>
#include <string_view>

#include "base/version.h"
#include "fuse_client/mount/lustre_options.h"
#include "fuse_client/mount/mount_option_help.h"
#include "process/mount_source.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/values.h"
#include "trainfs/process/metrics.h"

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

std::string parseNumber(std::string_view name, std::string_view text, uint32_t least, uint32_t most,
                        uint32_t& value, ValueUnit unit = ValueUnit::kNone) {
  const ValueRange range{least, most, unit};
  auto parsed = range.parse(text);
  if (!parsed) return fmt::format("option {} takes {}, not '{}'", name, range.describe(), text);
  value = static_cast<uint32_t>(*parsed);
  return {};
}

std::string parseSeconds(std::string_view name, std::string_view text,
                         std::chrono::seconds& value) {
  uint32_t seconds = 0;
  auto wrong = parseNumber(name, text, 1, 86400, seconds, ValueUnit::kSeconds);
  if (wrong.empty()) value = std::chrono::seconds(seconds);
  return wrong;
}

// As for the OSS's options of these names. A comma or a quote would not survive optionList().
std::string parsePlace(std::string_view name, std::string_view text, std::string& value) {
  constexpr size_t kBytesMax = 255;
  auto isPlain = [](unsigned char c) { return c > ' ' && c != 0x7f && c != ',' && c != '"'; };
  if (text.size() > kBytesMax || !std::ranges::all_of(text, isPlain))
    return fmt::format(
        "option {} takes a name of at most {} bytes without whitespace, commas or quotes, not '{}'",
        name, kBytesMax, text);
  value = text;
  return {};
}

std::string parseMemoryCache(std::string_view text, MemoryCacheSize& size) {
  const bool isPercent = text.ends_with('%');
  const auto value = isPercent ? parseUnsigned(text.substr(0, text.size() - 1)) : parseSize(text);
  if (!value || (isPercent ? *value > 100 : *value != 0 && *value < (uint64_t{64} << 20)))
    return fmt::format(
        "option memory_cache takes a size of at least 64M, a percentage up to 100%, or 0, not '{}'",
        text);
  size = {*value, isPercent};
  return {};
}

std::string parseStreamMin(std::string_view text, uint64_t& value) {
  const auto bytes = parseSize(text);
  if (!bytes || *bytes < (uint64_t{1} << 20))
    return fmt::format("option stream_min takes a size of at least 1M, such as 64M, not '{}'",
                       text);
  value = *bytes;
  return {};
}

std::string parseCacheDirectory(std::string_view text, std::string& value) {
  constexpr size_t kBytesMax = 1024;
  auto isPlain = [](unsigned char c) { return c >= ' ' && c != 0x7f && c != ',' && c != '"'; };
  if (!text.starts_with('/') || text.size() > kBytesMax || !std::ranges::all_of(text, isPlain))
    return fmt::format(
        "option cache_dir takes an absolute path of at most {} bytes without commas, quotes or "
        "control characters, not '{}'",
        kBytesMax, text);
  while (text.size() > 1 && text.ends_with('/')) text.remove_suffix(1);
  value = text;
  return {};
}

// The text is not repeated, in case it is the key itself.
std::string parseKeyPath(std::string_view text, std::string& value) {
  constexpr size_t kBytesMax = 1024;
  auto isPlain = [](unsigned char c) { return c >= ' ' && c != 0x7f && c != ',' && c != '"'; };
  if (text.empty() || text.size() > kBytesMax || !std::ranges::all_of(text, isPlain))
    return fmt::format(
        "option key takes the path of a key file, of at most {} bytes and without commas, quotes "
        "or control characters",
        kBytesMax);
  value = text;
  return {};
}

std::string parseJobVariables(std::string_view text, std::vector<std::string>& value) {
  constexpr size_t kBytesMax = 255;
  auto isPlain = [](unsigned char c) { return std::isalnum(c) != 0 || c == '_' || c == ':'; };
  const std::string list = ":" + std::string(text) + ":";
  if (text.size() > kBytesMax || !std::ranges::all_of(text, isPlain) ||
      list.find("::") != std::string::npos)
    return fmt::format(
        "option job_var takes names of environment variables, such as JOB_NAME:PBS_JOBID, or none, "
        "in at most {} bytes, not '{}'",
        kBytesMax, text);
  value.clear();
  for (size_t at = 1; text != "none" && at < list.size(); at += value.back().size() + 1)
    value.push_back(list.substr(at, list.find(':', at) - at));
  return {};
}

std::string parseCacheSize(std::string_view text, uint64_t& value) {
  const auto bytes = parseSize(text);
  if (!bytes || *bytes < (uint64_t{16} << 20) || *bytes > (uint64_t{1} << 50))
    return fmt::format("option cache_size takes a size from 16M to 1P, such as 500G, not '{}'",
                       text);
  value = *bytes;
  return {};
}

// In the order of their enumerations.
constexpr std::array kUringModes = {"off", "auto", "on"};
constexpr std::array kIoBackends = {"auto", "epoll"};
constexpr std::array kLookupCaches = {"lease", "all", "none"};
constexpr std::array kStreamed = {"auto", "local", "all", "none"};

template <typename Enum>
std::string parseChoice(std::string_view name, std::string_view text,
                        std::span<const char* const> choices, Enum& value) {
  auto chosen = std::ranges::find(choices, lowerCase(text));
  if (chosen == choices.end())
    return fmt::format("option {} takes {} or {}, not '{}'", name,
                       fmt::join(choices.first(choices.size() - 1), ", "), choices.back(), text);
  value = static_cast<Enum>(chosen - choices.begin());
  return {};
}

constexpr const char* kLogLevelForms = "trace, debug, info, warning, error or off";

// Options that are on or off.
struct Switch {
  std::string_view name, opposite;
  void (*set)(MountOptions& options, bool on);
};
constexpr Switch kSwitches[] = {
    {"soft", "hard", [](MountOptions& to, bool on) { to.soft = on; }},
    {"allow_other", "noallow_other", [](MountOptions& to, bool on) { to.allowOther = on; }},
    {"local_reads", "nolocal_reads", [](MountOptions& to, bool on) { to.localReads = on; }},
    {"passthrough", "nopassthrough", [](MountOptions& to, bool on) { to.passthrough = on; }},
    {"writeback", "nowriteback", [](MountOptions& to, bool on) { to.writesBack = on; }},
    {"async_dirops", "noasync_dirops", [](MountOptions& to, bool on) { to.asyncDirops = on; }},
    {"root_quota", "noroot_quota", [](MountOptions& to, bool on) { to.rootQuota = on; }},
    {"encrypt", "noencrypt", [](MountOptions& to, bool on) { to.encrypt = on; }},
    {"flock", "noflock",
     [](MountOptions& to, bool on) { to.locking = on ? Locking::kCluster : Locking::kNone; }},
    {"localflock", "nolocalflock",
     [](MountOptions& to, bool on) {
       if (on) to.locking = Locking::kLocal;
       if (!on && to.locking == Locking::kLocal) to.locking = Locking::kCluster;
     }},
};

// Returns nothing if `name` is not a switch, and otherwise what is wrong or an empty string.
std::optional<std::string> parseSwitch(std::string_view name, std::string_view value,
                                       MountOptions& options) {
  for (const auto& each : kSwitches) {
    if (name != each.name && name != each.opposite) continue;
    auto on = parseBoolean(value);
    if (!on) return fmt::format("option {} takes {}, not '{}'", name, kBooleanForms, value);
    each.set(options, *on == (name == each.name));
    return "";
  }
  return std::nullopt;
}

// Options of this program's own. nullopt: not one of them.
std::optional<std::string> parseOwn(std::string_view name, std::string_view value,
                                    MountOptions& options) {
  if (name == "lookupcache") return parseChoice(name, value, kLookupCaches, options.lookupCache);
  if (name == "entry_cache") return parseNumber(name, value, 1024, 1 << 30, options.entryCache);
  if (name == "uring") {
    if (auto on = parseBoolean(value)) value = *on ? "on" : "off";
    return parseChoice(name, value, kUringModes, options.uring);
  }
  if (name == "io_backend") return parseChoice(name, value, kIoBackends, options.ioBackend);
  if (name == "stream") return parseChoice(name, value, kStreamed, options.streamed);
  if (name == "io_uring_q_depth")
    return parseNumber(name, value, 16, 1024, options.uringQueueDepth);
  if (name == "threads") return parseNumber(name, value, 1, 64, options.threads);
  if (name == "data_workers") return parseNumber(name, value, 1, 16, options.dataWorkers);
  if (name == "lanes") return parseNumber(name, value, 1, 8, options.lanes);
  if (name == "spin_us")
    return parseNumber(name, value, 0, kSpinMicrosecondsMax, options.spinMicroseconds,
                       ValueUnit::kMicroseconds);
  if (name == "readahead_kb")
    return parseNumber(name, value, 0, 1 << 20, options.readaheadKib, ValueUnit::kKibibytes);
  if (name == "memory_cache") return parseMemoryCache(value, options.memoryCache);
  if (name == "stream_min") return parseStreamMin(value, options.streamMinBytes);
  if (name == "soft_timeout") return parseSeconds(name, value, options.softTimeout);
  if (name == "connect_timeout") return parseSeconds(name, value, options.connectTimeout);
  if (name == "cache_dir") return parseCacheDirectory(value, options.cacheDirectory);
  if (name == "cache_size") return parseCacheSize(value, options.cacheBytes);
  if (name == "key") return parseKeyPath(value, options.keyFile);
  if (name == "job_var" || name == "jobid_var")
    return parseJobVariables(value, options.jobVariables);
  if (name == "node") return parsePlace(name, value, options.node);
  if (name == "rack") return parsePlace(name, value, options.rack);
  if (name == "log_file") return options.logFile = value, "";
  if (name == "metrics_listen") {
    options.metricsListen = value;
    bool right = !value.empty() && checkMetricsAddress(options.metricsListen).empty();
    return right ? "" : "option metrics_listen takes [HOST]:PORT, not '" + std::string(value) + "'";
  }
  if (name == "log_level") {
    if (!isLogLevel(std::string(value)))
      return fmt::format("option log_level takes {}, not '{}'", kLogLevelForms, value);
    return options.logLevel = value, "";
  }
  return std::nullopt;
}

// What can be set when mounting only.
template <typename Visit>
void forEachFixed(Visit visit) {
  visit("hard or soft", &MountOptions::soft);
  visit("soft_timeout", &MountOptions::softTimeout);
  visit("allow_other", &MountOptions::allowOther);
  visit("flock, localflock or noflock", &MountOptions::locking);
  visit("lookupcache", &MountOptions::lookupCache);
  visit("entry_cache", &MountOptions::entryCache);
  visit("uring", &MountOptions::uring);
  visit("io_uring_q_depth", &MountOptions::uringQueueDepth);
  visit("io_backend", &MountOptions::ioBackend);
  visit("threads", &MountOptions::threads);
  visit("data_workers", &MountOptions::dataWorkers);
  visit("lanes", &MountOptions::lanes);
  visit("spin_us", &MountOptions::spinMicroseconds);
  visit("local_reads or nolocal_reads", &MountOptions::localReads);
  visit("passthrough or nopassthrough", &MountOptions::passthrough);
  visit("writeback or nowriteback", &MountOptions::writesBack);
  visit("async_dirops or noasync_dirops", &MountOptions::asyncDirops);
  visit("root_quota or noroot_quota", &MountOptions::rootQuota);
  visit("cache_dir", &MountOptions::cacheDirectory);
  visit("cache_size", &MountOptions::cacheBytes);
  visit("key", &MountOptions::keyFile);
  visit("encrypt or noencrypt", &MountOptions::encrypt);
  visit("node", &MountOptions::node);
  visit("rack", &MountOptions::rack);
  visit("log_file", &MountOptions::logFile);
  visit("metrics_listen", &MountOptions::metricsListen);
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
  auto value = equals == option.npos ? std::string_view() : option.substr(equals + 1);
  auto name = option.substr(0, equals);
  if (auto wrong = parseSwitch(name, equals == option.npos ? "on" : value, options)) return *wrong;
  if (auto wrong = parseOwn(name, value, options)) return *wrong;
  if (auto wrong = checkLustreOption(name, equals == option.npos ? "on" : value))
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

std::string optionList(const MountOptions& options) {
  auto number = [](uint64_t value) { return std::to_string(value); };
  static constexpr const char* kLockings[] = {"flock", "localflock", "noflock"};
  std::vector<std::pair<std::string, std::string>> all = {
      {options.soft ? "soft" : "hard", ""},
      {"soft_timeout", number(options.softTimeout.count())},
      {"connect_timeout", number(options.connectTimeout.count())},
      {options.allowOther ? "allow_other" : "noallow_other", ""},
      {kLockings[static_cast<int>(options.locking)], ""},
      {"lookupcache", kLookupCaches[static_cast<int>(options.lookupCache)]},
      {"entry_cache", number(options.entryCache)},
      {"uring", kUringModes[static_cast<int>(options.uring)]},
      {"io_backend", kIoBackends[static_cast<int>(options.ioBackend)]},
      {"data_workers", number(options.dataWorkers)},
      {"lanes", number(options.lanes)},
      {"spin_us", number(options.spinMicroseconds)},
      {options.localReads ? "local_reads" : "nolocal_reads", ""},
      {options.passthrough ? "passthrough" : "nopassthrough", ""},
      {options.writesBack ? "writeback" : "nowriteback", ""},
      {options.asyncDirops ? "async_dirops" : "noasync_dirops", ""},
      {options.rootQuota ? "root_quota" : "noroot_quota", ""},
      {"stream", kStreamed[static_cast<int>(options.streamed)]},
      {"stream_min", number(options.streamMinBytes)},
      {"readahead_kb", number(options.readaheadKib)},
      {"memory_cache",
       number(options.memoryCache.value) + (options.memoryCache.isPercent ? "%" : "")},
      {"log_level", options.logLevel}};
  if (options.uringQueueDepth != 0)
    all.emplace_back("io_uring_q_depth", number(options.uringQueueDepth));
  if (options.threads != 0) all.emplace_back("threads", number(options.threads));
  if (!options.cacheDirectory.empty()) all.emplace_back("cache_dir", options.cacheDirectory);
  if (options.cacheBytes != 0) all.emplace_back("cache_size", number(options.cacheBytes));
  if (!options.keyFile.empty()) all.emplace_back("key", options.keyFile);
  if (options.encrypt) all.emplace_back("encrypt", "");  // an older client rejects noencrypt
  if (!options.jobVariables.empty())
    all.emplace_back("job_var", fmt::format("{}", fmt::join(options.jobVariables, ":")));
  if (!options.node.empty()) all.emplace_back("node", options.node);
  if (!options.rack.empty()) all.emplace_back("rack", options.rack);
  if (!options.logFile.empty()) all.emplace_back("log_file", options.logFile);
  if (!options.metricsListen.empty()) all.emplace_back("metrics_listen", options.metricsListen);
  std::string list;
  for (auto& [name, value] : all)
    list += (list.empty() ? "" : ",") + name + (value.empty() ? "" : "=" + value);
  return list;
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
  std::string first;
  forEachFixed([&](const char* name, auto member) {
    if (first.empty() && wanted.*member != present.*member) first = name;
  });
  for (auto& option : wanted.kernelOptions)
    if (first.empty() && startsWithAny(option, kForKernelPrefix)) first = option;
  if (first.empty()) return checkTogether(wanted);
  return "option " + first + " cannot be changed by remount; unmount and mount again";
}

std::vector<std::string> leaveFixed(const MountOptions& present, const MountOptions& listed,
                                    MountOptions& wanted) {
  std::vector<std::string> left;
  forEachFixed([&](const char* name, auto member) {
    if (wanted.*member == present.*member || wanted.*member != listed.*member) return;
    wanted.*member = present.*member;
    left.emplace_back(name);
  });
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
    if (argument == "--help" || argument == "-h")
      return MountUsage{0, std::string(kUsage) + kMountOptionHelp};
    if (argument == "--version")
      return MountUsage{0, versionLine("trainfs-client " TRAINFS_VERSION) + "\n"};
    if (takesValue("--log-file", options.logFile) || takesValue("--log-level", options.logLevel))
      continue;
    if (takesValue("--key", value)) {
      if (auto text = parseKeyPath(value, options.keyFile); !text.empty()) return wrong(text);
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
  if (!isLogLevel(options.logLevel))
    return wrong(fmt::format("--log-level takes {}, not '{}'", kLogLevelForms, options.logLevel));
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
