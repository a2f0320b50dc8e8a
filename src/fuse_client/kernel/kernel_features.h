// What of the kernel's FUSE a mount uses: filled in when the kernel says hello.
#pragma once

#include <sys/utsname.h>

#include <atomic>
#include <cstdint>
#include <cstdio>
#include <string>
#include <utility>
#include <vector>

#include "client/base/outstanding.h"

namespace trainfs::client {

inline constexpr const char* kWhyNoPassthrough = "not used, because local_reads is faster";
// The kernel holds back further read-ahead, write-back and asynchronous direct I/O.
inline constexpr uint32_t kBackgroundMax = 1024;

// For behavior that neither a flag nor the protocol version announces.
inline bool isLinuxAtLeast(unsigned major, unsigned minor) {
  utsname system{};
  std::pair<unsigned, unsigned> version;
  return uname(&system) == 0 &&
         std::sscanf(system.release, "%u.%u", &version.first, &version.second) == 2 &&
         version >= std::pair(major, minor);
}

struct KernelFeatures {
  // A new mount already serves while KernelMount::settle() fills in the rest.
  Outstanding probes;
  std::atomic<bool> cameByUring{false};  // a request has: io_uring is in use
  bool offersUring = false;              // the kernel said so
  bool mapsDirectIo = false;     // handles that go past the page cache can be mapped (Linux 6.6)
  bool dropsWrittenPages = false;  // after a write through such a handle (Linux 6.19)
  bool resendsRequests = false;    // to a process that takes over (Linux 6.10)
  std::string whyNoRestart;        // empty: another process can take over
  bool libfuseMended = false;    // it loses no replies over io_uring
  std::string whyNoUring;        // empty: it is in use. Settled before the mount serves
  uint32_t uringQueueDepth = 0;  // requests per processor, if it is in use
  uint32_t protocolMajor = 0, protocolMinor = 0;
  bool speaks(uint32_t major, uint32_t minor) const {
    return protocolMajor > major || (protocolMajor == major && protocolMinor >= minor);
  }
  uint32_t maxWriteBytes = 0;
  std::atomic<uint32_t> readaheadBytes{0};  // what the mount was given; 0: the kernel's own choice
  std::string whyNoReadahead;               // empty: it was
  std::string whyNoNameLeases;  // empty: it caches entries under NameLeases
  std::vector<std::string> inUse, missing;
};

}  // namespace trainfs::client
