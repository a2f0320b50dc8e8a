// The names that a simulated client keeps by the delegations of one session. What it reclaims of a
// new leader is what a mount would: HeldLeases says it.
#pragma once

#include <kj/time.h>

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/mds/held_leases.h"

namespace trainfs::sim {

class Cache {
 public:
  using Name = std::pair<InodeId, std::string>;  // in that directory

  // To be read before the question whose answer is to be kept.
  uint64_t version() const { return version_; }
  // `maker`: of what has the name; 0: nothing has.
  void keep(const Name& name, uint64_t maker, uint64_t version) {
    if (version == version_) makers_[name] = maker;
  }
  std::optional<uint64_t> find(const Name& name, kj::TimePoint now) const {
    auto found = makers_.find(name);
    if (found == makers_.end() || now >= trustedUntil_) return std::nullopt;
    return found->second;
  }
  void trustUntil(kj::TimePoint until) { trustedUntil_ = kj::max(trustedUntil_, until); }

  void forget(const Name& name) { makers_.erase(name); }
  void recall(const std::vector<Recall>& recalls) {
    ++version_;
    for (auto& recall : recalls)
      std::erase_if(makers_, [&](auto& kept) { return covers(recall, kept.first); });
    leases.endRecall(recalls, leases.beginRecall());
  }

  client::HeldLeases leases;

 private:
  static bool covers(const Recall& recall, const Name& name) {
    if (recall.what == Kept::kEverything) return true;
    bool ofNames = recall.what == Kept::kNames || recall.what == Kept::kDirectory;
    return ofNames && recall.inode == name.first &&
           (recall.name.empty() || recall.name == name.second);
  }

  std::map<Name, uint64_t> makers_;
  uint64_t version_ = 0;
  kj::TimePoint trustedUntil_ = kj::origin<kj::TimePoint>();
};

}  // namespace trainfs::sim
