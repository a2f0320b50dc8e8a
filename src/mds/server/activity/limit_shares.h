// Divides each limit of `tfs qos` among the mounts that use it: a mount that needs less than an
// equal share gets what it needs, and the others split the rest. No clock and no I/O.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "activity/records.h"

namespace trainfs::mds {

class LimitShares {
 public:
  // Pairs of a subject and a mount. Beyond this, a new mount gets a share but reduces no other.
  static constexpr size_t kMembersMax = 1 << 18;

  void setRules(std::vector<activity::LimitRule> rules);

  // A mount that makes no demand for `lifetimeMs` loses its share. A rate of 0 means no limit.
  activity::Rates share(uint64_t session, const activity::Demand& demand, uint64_t nowMs,
                        uint64_t lifetimeMs);

 private:
  struct Member {
    activity::Rates used = {};
    uint64_t expiresMs = 0;
  };
  // A member gets its need, but at most `level`, and `spare` on top.
  struct Division {
    double level = 0, spare = 0;
  };
  struct Subject {
    activity::Rates limit = {};
    std::unordered_map<uint64_t, Member> members = {};  // by session
    std::array<Division, activity::kResources> divisions = {};
    size_t dividedAmong = 0;
    uint64_t dividedMs = 0;
  };

  static double needOf(const Subject& subject, const Member& member, activity::Resource resource);
  void expire(Subject& subject, uint64_t nowMs);
  void divide(Subject& subject, uint64_t nowMs);

  std::vector<activity::LimitRule> rules_;
  std::map<std::pair<activity::Scope, std::string>, Subject> subjects_;
  size_t members_ = 0;
  uint64_t sweptMs_ = 0;
};

}  // namespace trainfs::mds
