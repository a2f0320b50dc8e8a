// The peers that this server has just refused although their keys are genuine: the keys have
// expired, or have been rotated or revoked. For `tfs health`. Thread-safe.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "auth/key_info.h"
#include "trainfs/base/mutex.h"

namespace trainfs::mds {

class RefusedKeys {
 public:
  using Clock = std::chrono::steady_clock;
  // Mounts and servers try again well within this time.
  static constexpr std::chrono::seconds kListedFor{45};
  // Further peers are left out until others have been forgotten.
  static constexpr size_t kPeersMax = 4096;

  struct Entry {
    std::string host, keyName, reason;
    uint64_t keyId = 0;
    uint32_t generation = 0;
    auth::Role role = auth::Role::kClient;
    Clock::time_point last;
  };

  // The peer must have proved that it has the key.
  void note(const std::string& host, const auth::KeyInfo& key, const std::string& reason,
            Clock::time_point now) EXCLUDES(mutex_);
  std::vector<Entry> recent(Clock::time_point now) EXCLUDES(mutex_);

 private:
  void forgetOld(Clock::time_point now) REQUIRES(mutex_);

  Mutex mutex_;
  std::map<std::tuple<uint64_t, uint32_t, std::string>, Entry> entries_ GUARDED_BY(mutex_);
  Clock::time_point nextSweep_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::mds
