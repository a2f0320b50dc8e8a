// The command line of trainfs-client, which is that of a mount helper (mount(8), "External
// helpers"). Pure.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "trainfs/base/config.h"
#include "trainfs/base/io_backend.h"
#include "trainfs/base/spinner.h"

namespace trainfs::client {

enum class UringMode { kOff, kAuto, kOn };
// Whom locks of files (flock, fcntl) keep out: processes of all mounts, or of this one, or there
// are none.
enum class Locking { kCluster, kLocal, kNone };
// Which large files are read past the page cache: see `stream` in mount.trainfs(8).
enum class Streamed { kAuto, kLocal, kAll, kNone };

// Which directory entries the kernel caches.
enum class LookupCache {
  kLease,  // those in use, briefly; see NameLeases
  kAll,    // works like kLease
  kNone,
};

struct MemoryCacheSize {
  uint64_t value = 50;
  bool isPercent = true;  // of the memory that the client may use; otherwise bytes
};

struct MountOptions {
  std::string source;  // as given: HOST[:PORT][,HOST...]:/fsname[/DIRECTORY]
  std::vector<HostPort> servers;
  std::string fsname;
  std::vector<std::string> directory;  // below the file system's root; what is mounted
  std::string mountPoint;

  bool foreground = false, verbose = false;
  bool checkOnly = false;                // the command line, and nothing else
  bool remount = false, sloppy = false;  // for remount():
  std::vector<std::string> lists;        // as after each -o
  std::string logFile, logLevel = "info";
  std::string metricsListen;  // HOST:PORT for Prometheus; empty: nowhere
  std::string node;           // empty: the host name
  std::string rack;           // empty: the rack of an OST on the same node
  std::vector<std::string> jobVariables;  // of callers; they name the job
  std::string keyFile;        // empty: the default one, if it exists

  bool readOnly = false;
  bool hasReadOnlyKey = false;  // not an option: main() sets it
  bool encrypt = false;         // file data too, whatever the policy says
  bool allowOther = true;
  bool soft = false;
  std::chrono::seconds softTimeout{60}, connectTimeout{10};
  UringMode uring = UringMode::kOff;
  Locking locking = Locking::kCluster;
  Streamed streamed = Streamed::kAuto;
  LookupCache lookupCache = LookupCache::kLease;
  uint32_t entryCache = 2 * 1024 * 1024;  // the limit of the client's entry table
  uint32_t uringQueueDepth = 0;  // per processor; 0: by the number of processors
  uint32_t threads = 0;          // that receive requests; 0: by the number of processors
  uint32_t dataWorkers = 2;      // threads that talk to the OSSes
  uint32_t lanes = 1;            // connections of each to each data port
  bool localReads = true;        // what OSTs of this machine have is read without their OSS
  bool passthrough = false;      // and by the kernel itself, where a file is one object of them
  bool writesBack = false;       // small writes are answered before the OSTs have them
  bool rootQuota = false;        // limits on space apply to root's writes too
  bool asyncDirops = false;      // creates and unlinks are answered before the MDS has them
  uint32_t spinMicroseconds = kSpinMicroseconds;
  IoBackend ioBackend = IoBackend::kAuto;
  uint32_t readaheadKib = 4096;
  MemoryCacheSize memoryCache;
  uint64_t streamMinBytes = uint64_t{512} << 20;  // smaller remote files use the page cache
  std::string cacheDirectory;  // of the disk cache; empty: there is none
  uint64_t cacheBytes = 0;     // its size; 0: most of its disk
  std::vector<std::string> kernelOptions;  // for the kernel, by way of libfuse
};

// What to print and how to end, when there is nothing to mount.
struct MountUsage {
  int status;
  std::string text;
};

// Fills in `options`, or says why not.
std::optional<MountUsage> parseMountOptions(int argc, const char* const* argv,
                                            MountOptions& options);

// "HOST[:PORT][,HOST[:PORT]...]:/fsname[/DIRECTORY]". Returns what is wrong with it, or an empty
// string.
std::string parseSource(const std::string& source, MountOptions& options);
// A list as after -o. `sloppy`: unknown ones are ignored. Returns what is wrong with it, or an
// empty string.
std::string parseOptionList(const std::string& list, bool sloppy, MountOptions& options);

// The options of this program (not those of the kernel), such that parseOptionList makes the same
// of them.
std::string optionList(const MountOptions& options);
// What of the options does not go together, or an empty string.
std::string checkTogether(const MountOptions& options);
// What is wrong with making a mount with `present` options one with `wanted`: the first one that
// can be set at the mount only. Or an empty string.
std::string checkRemount(const MountOptions& present, const MountOptions& wanted);
// Of these, gives up those that nobody has typed: that are as `listed` in /etc/fstab by now, from
// where mount(8) adds them. Returns their names.
std::vector<std::string> leaveFixed(const MountOptions& present, const MountOptions& listed,
                                    MountOptions& wanted);

}  // namespace trainfs::client
