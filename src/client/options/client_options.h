// The values of the options that option_table.h describes. A mount and libtrainfs both extend them.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "trainfs/base/io_backend.h"
#include "trainfs/base/spinner.h"

namespace trainfs::client {

enum class UringMode : uint8_t { kOff, kAuto, kOn };
// The scope of file locks (flock, fcntl): all mounts, this mount, or no locks at all.
enum class Locking : uint8_t { kCluster, kLocal, kNone };
// Which large files bypass the page cache: see `stream` in mount.trainfs(8).
enum class Streamed : uint8_t { kAuto, kLocal, kAll, kNone };

// Which directory entries the kernel caches.
enum class LookupCache : uint8_t {
  kLease,  // those in use, briefly; see NameLeases
  kAll,    // works like kLease
  kNone,
};

struct MemoryCacheSize {
  uint64_t value = 50;
  bool isPercent = true;  // of the memory that the client may use; otherwise bytes
};

struct ClientOptions {
  std::string logFile, logLevel = "info";
  std::string metricsListen;              // HOST:PORT for Prometheus; empty: nowhere
  std::string node;                       // empty: the host name
  std::string rack;                       // empty: the rack of an OST on the same node
  std::vector<std::string> jobVariables;  // of callers; they name the job
  std::string keyFile;                    // empty: the default one, if it exists

  bool readOnly = false;
  bool snapshot = false;  // the directory is in a snapshot, and the kernel caches it for ever
  bool encrypt = false;   // file data too, whatever the policy says
  bool allowOther = true;
  bool soft = false;
  uint32_t softTimeoutSeconds = 60, connectTimeoutSeconds = 10;
  UringMode uring = UringMode::kOff;
  Locking locking = Locking::kCluster;
  Streamed streamed = Streamed::kAuto;
  LookupCache lookupCache = LookupCache::kLease;
  uint32_t entryCache = 2 * 1024 * 1024;  // the limit of the client's entry table
  uint32_t uringQueueDepth = 0;           // per CPU; 0: by the number of CPUs
  uint32_t threads = 0;                   // that receive requests; 0: by the number of CPUs
  uint32_t dataWorkers = 2;               // threads that talk to the OSSes
  uint32_t lanes = 1;                     // connections of each to each data port
  bool localReads = true;                 // OSTs of this machine are read without their OSS
  bool passthrough = false;               // has no effect
  bool writesBack = false;                // small writes return before the OSTs have them
  bool rootQuota = false;                 // limits on space apply to root's writes too
  bool asyncDirops = false;               // creates and unlinks return before the MDS has them
  bool allowsWriteBehind = true;          // the file system's parameter write-behind applies
  uint32_t spinMicroseconds = kSpinMicroseconds;
  IoBackend ioBackend = IoBackend::kAuto;
  uint32_t readaheadKib = 4096;
  MemoryCacheSize memoryCache;
  MemoryCacheSize sharedBuffers{.value = 10};  // for each user
  uint64_t streamMinBytes = 0;    // smaller remote files use the page cache; 0: see Streaming
  uint64_t streamAfterBytes = 0;  // of large files in the page cache; 0: by the memory's size
  std::string cacheDirectory;     // of the disk cache; empty: there is none
  uint64_t cacheBytes = 0;        // its size; 0: most of its disk
};

}  // namespace trainfs::client
