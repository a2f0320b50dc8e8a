#include "client/options/option_table.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <utility>

#include "client/options/option_values.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/logging.h"

namespace trainfs::client {

namespace {

using namespace option_values;
using O = ClientOptions;
using enum ValueUnit;

constexpr std::array kUringModes = {"off", "auto", "on"};
constexpr std::array kIoBackends = {"auto", "epoll"};
constexpr std::array kLookupCaches = {"lease", "all", "none"};
constexpr std::array kStreamed = {"auto", "local", "all", "none"};

// A comma or a quote would not survive optionList().
bool isPlain(std::string_view text, size_t bytesMax) {
  return text.size() <= bytesMax && std::ranges::all_of(text, [](unsigned char c) {
           return c >= ' ' && c != 0x7f && c != ',' && c != '"';
         });
}

std::string anyText(std::string_view& /*text*/) {
  return {};
}

// As for the OSS's options of these names.
std::string placeName(std::string_view& text) {
  if (isPlain(text, 255) && text.find(' ') == std::string_view::npos) return {};
  return "a name of at most 255 bytes without whitespace, commas or quotes";
}

std::string cacheDirectory(std::string_view& text) {
  if (!text.starts_with('/') || !isPlain(text, 1024))
    return "an absolute path of at most 1024 bytes without commas, quotes or control characters";
  while (text.size() > 1 && text.ends_with('/')) text.remove_suffix(1);
  return {};
}

std::string keyPath(std::string_view& text) {
  if (!text.empty() && isPlain(text, 1024)) return {};
  return "the path of a key file, of at most 1024 bytes and without commas, quotes or control "
         "characters";
}

std::string logLevel(std::string_view& text) {
  return isLogLevel(std::string(text)) ? "" : "trace, debug, info, warning, error or off";
}

std::string listenAddress(std::string_view& text) {
  return isListenAddressWithPort(std::string(text)) ? "" : "[HOST]:PORT";
}

std::string streamMin(uint64_t bytes) {
  return bytes >= uint64_t{1} << 20 ? "" : "a size of at least 1M, such as 64M";
}

std::string cacheSize(uint64_t bytes) {
  const bool fits = bytes >= uint64_t{16} << 20 && bytes <= uint64_t{1} << 50;
  return fits ? "" : "a size from 16M to 1P, such as 500G";
}

// Older clients do not know all of these options, so some are listed only if they were changed.
template <MemoryCacheSize O::* kField, bool kShowsDefault>
constexpr Option::Value kMemorySize{
    [](std::string_view text, O& to) -> std::string {
      const bool isPercent = text.ends_with('%');
      const auto size =
          isPercent ? parseUnsigned(text.substr(0, text.size() - 1)) : parseSize(text);
      if (!size || (isPercent ? *size > 100 : *size != 0 && *size < uint64_t{64} << 20))
        return "a size of at least 64M, a percentage up to 100%, or 0";
      to.*kField = {*size, isPercent};
      return {};
    },
    [](const Option& option, const O& from) {
      const auto [size, isPercent] = from.*kField;
      const MemoryCacheSize usual = O().*kField;
      if (!kShowsDefault && size == usual.value && isPercent == usual.isPercent)
        return std::string();
      return withValue(option, std::to_string(size) + (isPercent ? "%" : ""));
    },
    copyField<kField>};

constexpr Option::Value kJobVariables{
    [](std::string_view text, O& to) -> std::string {
      const auto fits = [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '_' || c == ':';
      };
      const std::string list = ":" + std::string(text) + ":";
      if (text.size() > 255 || !std::ranges::all_of(text, fits) ||
          list.find("::") != std::string::npos)
        return "names of environment variables, such as JOB_NAME:PBS_JOBID, or none, in at most "
               "255 bytes";
      auto& names = to.jobVariables;
      names.clear();
      for (size_t at = 1; text != "none" && at < list.size(); at += names.back().size() + 1)
        names.push_back(list.substr(at, list.find(':', at) - at));
      return {};
    },
    [](const Option& option, const O& from) {
      std::string list;
      for (const auto& name : from.jobVariables) list += (list.empty() ? "" : ":") + name;
      return withValue(option, list);
    },
    copyField<&O::jobVariables>};

constexpr Option::Value kUring{[](std::string_view text, O& to) {
                                 if (const auto on = parseBoolean(text)) text = *on ? "on" : "off";
                                 return kChoice<&O::uring, kUringModes>.parse(text, to);
                               },
                               kChoice<&O::uring, kUringModes>.show, copyField<&O::uring>};

// It also shows localflock, which sets the same field.
constexpr Option::Value kFlock{
    [](std::string_view text, O& to) {
      to.locking = text == "on" ? Locking::kCluster : Locking::kNone;
      return std::string();
    },
    [](const Option&, const O& from) -> std::string {
      return std::array{"flock", "localflock", "noflock"}.at(static_cast<size_t>(from.locking));
    },
    copyField<&O::locking>};

constexpr Option::Value kLocalFlock{[](std::string_view text, O& to) {
                                      if (text == "on") to.locking = Locking::kLocal;
                                      if (text != "on" && to.locking == Locking::kLocal)
                                        to.locking = Locking::kCluster;
                                      return std::string();
                                    },
                                    [](const Option&, const O&) { return std::string(); },
                                    copyField<&O::locking>};

// A list leaves out noencrypt, because an older client rejects it.
constexpr Option::Value kEncrypt{
    kSwitch<&O::encrypt>.parse,
    [](const Option&, const O& from) -> std::string { return from.encrypt ? "encrypt" : ""; },
    copyField<&O::encrypt>};

// A list leaves out write_behind for the same reason.
constexpr Option::Value kAllowsWriteBehind{kSwitch<&O::allowsWriteBehind>.parse,
                                           [](const Option&, const O& from) -> std::string {
                                             return from.allowsWriteBehind ? "" : "nowrite_behind";
                                           },
                                           copyField<&O::allowsWriteBehind>};

// And nosnapshot.
constexpr Option::Value kSnapshot{
    kSwitch<&O::snapshot>.parse,
    [](const Option&, const O& from) -> std::string { return from.snapshot ? "snapshot" : ""; },
    copyField<&O::snapshot>};

constexpr unsigned kRemount = Option::kRemount, kLibrary = Option::kLibrary;
constexpr unsigned kVolume = Option::kVolume;

// Keep the order: a mount helper compares its optionList() with that of the running client.
// clang-format off
constexpr auto kOptions = std::to_array<Option>({
    {.name = "hard", .opposite = "soft", .value = kSwitch<&O::soft, false>,
     .flags = kLibrary | kVolume,
     .help = "if a server is unreachable, wait (default) or fail with EIO"},
    {.name = "soft_timeout", .value = kNumber<&O::softTimeoutSeconds, 1, 86400, kSeconds>,
     .flags = kLibrary | kVolume, .argument = "SECONDS",
     .help = "with soft, how long to wait before failing (default: 60)"},
    {.name = "connect_timeout", .value = kNumber<&O::connectTimeoutSeconds, 1, 86400, kSeconds>,
     .flags = kRemount | kLibrary | kVolume, .argument = "SECONDS",
     .help = "how long to wait for an MDS to connect (default: 10)"},
    {.name = "allow_other", .opposite = "noallow_other", .value = kSwitch<&O::allowOther>,
     .title = "allow_other",
     .help = "let other users access the mount (default: on)"},
    {.name = "flock", .opposite = "noflock", .value = kFlock,
     .flags = kVolume, .title = "flock, localflock or noflock",
     .help = "file locks are cluster-wide (default), or disabled"},
    {.name = "localflock", .opposite = "nolocalflock", .value = kLocalFlock,
     .flags = kVolume,
     .help = "file locks apply only within this mount"},
    {.name = "lookupcache", .value = kChoice<&O::lookupCache, kLookupCaches>,
     .flags = kVolume, .argument = "lease|all|none",
     .help = "which directory entries the kernel caches (default: lease, which means those in "
             "use, for up to a second); all works like lease"},
    {.name = "snapshot", .opposite = "nosnapshot", .value = kSnapshot,
     .flags = kVolume, .title = "snapshot",
     .help = "the source is DIR/.snapshots/NAME or below it: mount it read-only, let the kernel "
             "cache it without limit, and keep it from being deleted"},
    {.name = "entry_cache", .value = kNumber<&O::entryCache, 1024, 1 << 30>,
     .parseInLibrary = kNumber<&O::entryCache, 0, 1 << 30>.parse,
     .flags = kLibrary | kVolume, .argument = "N",
     .help = "directory entries that the client caches (default: 2097152)"},
    {.name = "uring", .value = kUring, .argument = "off|auto|on",
     .help = "FUSE over io_uring: never (default), if available, or required; a mount that uses "
             "it cannot be restarted"},
    {.name = "io_backend", .value = kChoice<&O::ioBackend, kIoBackends>,
     .flags = kVolume, .argument = "auto|epoll",
     .help = "how data workers wait for OSTs: io_uring if it is allowed (default), or always epoll"},
    {.name = "data_workers", .value = kNumber<&O::dataWorkers, 1, 16>,
     .flags = kLibrary | kVolume, .argument = "N",
     .help = "threads that transfer data to and from each OSS data port (default: 2, out of one "
             "for every two CPUs)"},
    {.name = "lanes", .value = kNumber<&O::lanes, 1, 8>,
     .flags = kVolume, .argument = "N",
     .help = "connections per data worker and OSS data port (default: 1)"},
    {.name = "spin_us",
     .value = kNumber<&O::spinMicroseconds, 0, kSpinMicrosecondsMax, kMicroseconds>,
     .flags = kVolume, .argument = "N",
     .help = "microseconds that busy threads poll for work (default: 200)"},
    {.name = "local_reads", .opposite = "nolocal_reads", .value = kSwitch<&O::localReads>,
     .flags = kLibrary | kVolume,
     .help = "read local OSTs directly, bypassing the OSS (default: on)"},
    {.name = "passthrough", .opposite = "nopassthrough", .value = kSwitch<&O::passthrough>,
     .help = "has no effect; requires ro"},
    {.name = "writeback", .opposite = "nowriteback", .value = kSwitch<&O::writesBack>,
     .flags = kVolume,
     .help = "buffer small writes; a node crash or an eviction before close or fsync loses them"},
    {.name = "async_dirops", .opposite = "noasync_dirops", .value = kSwitch<&O::asyncDirops>,
     .flags = kVolume,
     .help = "create and unlink files without waiting for the MDS; the latest ones are lost if "
             "the whole node fails before fsync"},
    {.name = "write_behind", .opposite = "nowrite_behind", .value = kAllowsWriteBehind,
     .flags = kVolume,
     .help = "follow the file system's parameter write-behind (default), or ignore it"},
    {.name = "root_quota", .opposite = "noroot_quota", .value = kSwitch<&O::rootQuota>,
     .flags = kVolume,
     .help = "apply quotas on space to writes by root too"},
    {.name = "stream", .value = kChoice<&O::streamed, kStreamed>,
     .flags = kRemount | kVolume, .argument = "auto|local|all|none",
     .help = "which large files bypass the page cache when read (default: auto, which means "
             "those that would not stay there, and the first pass over those on this machine)"},
    {.name = "stream_min", .value = kSize<&O::streamMinBytes, streamMin>,
     .flags = kRemount | kVolume, .argument = "SIZE",
     .help = "stream remote files from this size on, and no others (default: decide by what the "
             "mount has been reading)"},
    {.name = "stream_after", .value = kSize<&O::streamAfterBytes, streamMin>,
     .flags = kRemount | kVolume, .argument = "SIZE",
     .help = "how much of large files the mount reads through the page cache before it streams "
             "(default: half of the memory, at least 512M)"},
    {.name = "readahead_kb", .value = kNumber<&O::readaheadKib, 0, 1 << 20, kKibibytes>,
     .parseInLibrary = kNumber<&O::readaheadKib, 0, 1 << 18, kKibibytes>.parse,
     .flags = kRemount | kLibrary | kVolume, .argument = "N",
     .help = "read-ahead per stripe, in KiB; from 4096 on it grows to fit the network (default: "
             "4096; 0 disables it)"},
    {.name = "memory_cache", .value = kMemorySize<&O::memoryCache, true>,
     .flags = kRemount | kLibrary | kVolume, .argument = "SIZE|N%",
     .help = "memory for caching large files; the kernel reclaims it when it is needed (default: "
             "50%; 0 disables it)"},
    {.name = "shared_buffers", .value = kMemorySize<&O::sharedBuffers, false>,
     .flags = kRemount | kVolume, .argument = "SIZE|N%",
     .help = "memory that each user may share with the client, for reads and writes without a "
             "copy (default: 10%; 0 disables them)"},
    {.name = "log_level", .value = kText<&O::logLevel, logLevel>,
     .flags = kRemount | kVolume, .argument = "LEVEL",
     .help = "trace, debug, info (default), warning, error or off"},
    {.name = "io_uring_q_depth", .value = kNumber<&O::uringQueueDepth, 16, 1024>, .argument = "N",
     .help = "io_uring requests in flight per CPU, 16 to 1024"},
    {.name = "threads", .value = kNumber<&O::threads, 1, 256>,
     .flags = kVolume, .argument = "N",
     .help = "threads that serve FUSE requests (default: by CPU count)"},
    {.name = "cache_dir", .value = kText<&O::cacheDirectory, cacheDirectory>,
     .flags = kLibrary, .argument = "DIRECTORY",
     .help = "cache file data on a local disk, across remounts (default: off)"},
    {.name = "cache_size", .value = kSize<&O::cacheBytes, cacheSize>,
     .flags = kLibrary | kVolume, .argument = "SIZE",
     .help = "size of that cache, such as 500G (default: 80% of its disk)"},
    {.name = "key", .value = kText<&O::keyFile, keyPath>,
     .parseInLibrary = kText<&O::keyFile, anyText>.parse,
     .flags = kLibrary | Option::kSecret, .argument = "FILE",
     .help = "this node's key (default: /etc/trainfs/FSNAME.key, if present)"},
    {.name = "encrypt", .opposite = "noencrypt", .value = kEncrypt,
     .flags = kLibrary | kVolume,
     .help = "also encrypt file data; needs a key (default: by the policy)"},
    {.name = "job_var", .alias = "jobid_var", .value = kJobVariables,
     .flags = kRemount | kVolume, .argument = "NAME[:NAME]",
     .help = "environment variables that name a process's job for tfs top (default: "
             "SLURM_JOB_ID, the pod, or PROGRAM.UID)"},
    {.name = "node", .value = kText<&O::node, placeName>,
     .parseInLibrary = kText<&O::node, anyText>.parse,
     .flags = kLibrary, .argument = "NAME",
     .help = "this machine's name in the cluster map (default: host name)"},
    {.name = "rack", .value = kText<&O::rack, placeName>,
     .parseInLibrary = kText<&O::rack, anyText>.parse,
     .flags = kLibrary, .argument = "NAME",
     .help = "its rack (default: that of an OST on the same node); reads go to the nearest copy"},
    {.name = "log_file", .value = kText<&O::logFile, anyText>, .argument = "FILE",
     .help = "log to this file instead of syslog"},
    {.name = "metrics_listen", .value = kText<&O::metricsListen, listenAddress>,
     .argument = "HOST:PORT",
     .help = "serve Prometheus metrics at this address"},
});
// clang-format on

std::string setValue(const Option& option, OptionsOf user, std::string_view name,
                     std::optional<std::string_view> value, O& options) {
  if (!option.opposite.empty()) {
    const auto on = parseBoolean(value.value_or("on"));
    if (!on) return kBooleanForms;
    return option.value.parse(*on == (name == option.name) ? "on" : "off", options);
  }
  const bool differs = user == OptionsOf::kLibrary && option.parseInLibrary != nullptr;
  return (differs ? option.parseInLibrary : option.value.parse)(value.value_or(""), options);
}

std::string syntaxOf(const Option& option) {
  const std::string name(option.name);
  if (option.opposite.empty()) return (name + "=").append(option.argument);
  return option.opposite == "no" + name ? "[no]" + name : (name + ", ").append(option.opposite);
}

}  // namespace

std::string Option::describe() const {
  if (!title.empty()) return std::string(title);
  return std::string(name).append(opposite.empty() ? "" : " or ").append(opposite);
}

std::span<const Option> optionTable() {
  return kOptions;
}

std::optional<std::string> setOption(OptionsOf user, std::string_view name,
                                     std::optional<std::string_view> value,
                                     ClientOptions& options) {
  const bool inLibrary = user == OptionsOf::kLibrary;
  const auto* option = std::ranges::find_if(kOptions, [&](const Option& each) {
    return !name.empty() && (name == each.name || name == each.opposite || name == each.alias);
  });
  if (option == kOptions.end() || (inLibrary && !option->has(kLibrary))) return std::nullopt;
  const std::string subject = "option " + std::string(name);
  const std::string valid = setValue(*option, user, name, value, options);
  const std::string given(value.value_or(""));
  if (valid.empty())
    return inLibrary && option->opposite.empty() && given.empty() ? subject + " needs a value" : "";
  return subject + (inLibrary ? " must be " : " takes ") + valid +
         (option->has(Option::kSecret) ? "" : ", not '" + given + "'");
}

std::string optionList(const ClientOptions& options) {
  std::string list;
  for (const auto& option : kOptions)
    if (const auto shown = option.show(options); !shown.empty())
      list += (list.empty() ? "" : ",") + shown;
  return list;
}

std::string optionHelp() {
  constexpr size_t kIndent = 24, kWidth = 90;
  std::string text;
  for (const auto& option : kOptions) {
    std::string line = "  " + syntaxOf(option) + " ";
    for (std::string_view rest = option.help; !rest.empty();) {
      const auto word = rest.substr(0, rest.find(' '));
      if (line.size() + word.size() >= kWidth) text += std::exchange(line, {}) + "\n";
      line.resize(std::max(line.size(), kIndent) + 1, ' ');
      line += word;
      rest.remove_prefix(std::min(word.size() + 1, rest.size()));
    }
    text += line + "\n";
  }
  return text;
}

std::string volumeOptionNames() {
  std::string text;
  for (const auto& option : kOptions)
    for (const auto name : {option.name, option.opposite, option.alias})
      if (option.has(kVolume) && !name.empty()) text.append(name).append("\n");
  return text;
}

}  // namespace trainfs::client
