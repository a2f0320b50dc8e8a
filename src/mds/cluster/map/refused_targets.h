// The OSTs and MDTs that this leader has recently refused to register, for `tfs health`. A refused
// server keeps retrying, so nothing is stored. Owned by the MDS event loop.
#pragma once

#include <kj/time.h>

#include <map>
#include <string>
#include <vector>

namespace trainfs::mds {

class RefusedTargets {
 public:
  static constexpr size_t kTargetsMax = 1024;  // further ones are only logged
  static constexpr size_t kUuidBytesMax = 64;
  // An OSS retries every 30 s.
  static constexpr kj::Duration kLifetime = 45 * kj::SECONDS;

  struct Entry {
    std::string target, host, reason;
    kj::TimePoint at;
  };

  void add(std::string_view uuid, Entry entry) {
    const auto key = keyOf(uuid);
    if (entries_.size() >= kTargetsMax) expire(entry.at);
    if (entries_.size() < kTargetsMax || entries_.contains(key))
      entries_.insert_or_assign(key, std::move(entry));
  }
  void accepted(std::string_view uuid) { entries_.erase(keyOf(uuid)); }

  std::vector<Entry> recent(kj::TimePoint now) {
    expire(now);
    std::vector<Entry> all;
    for (const auto& [uuid, entry] : entries_) all.push_back(entry);
    return all;
  }

 private:
  static std::string keyOf(std::string_view uuid) {
    return std::string(uuid.substr(0, kUuidBytesMax));
  }
  void expire(kj::TimePoint now) {
    std::erase_if(entries_, [&](const auto& each) { return now - each.second.at > kLifetime; });
  }

  std::map<std::string, Entry> entries_;  // by UUID
};

}  // namespace trainfs::mds
