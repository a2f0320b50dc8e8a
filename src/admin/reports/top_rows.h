// The table of `tfs top`: two views of the activity, grouped and sorted. Pure, except that it looks
// up the names of users.
#pragma once

#include <array>
#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "activity/records.h"
#include "admin/cluster/mounts.h"

namespace trainfs::tfs {

enum class TopBy : uint8_t { kJob, kUser, kClient, kOst, kFile };
inline constexpr std::array<const char*, 5> kTopByNames = {"job", "user", "client", "ost", "file"};
enum class TopSort : uint8_t { kWait, kBytes, kOps, kLatency, kTotal };
inline constexpr std::array<const char*, 5> kTopSortNames = {"wait", "bytes", "ops", "latency",
                                                             "total"};

struct TopRow {
  std::string name;
  std::string detail = {};  // the user of a job, the node of a client, the job of a file
  std::optional<uint32_t> uid = {};
  activity::Usage recent = {}, total = {};
  uint32_t mounts = 0, threads = 0;
  std::optional<activity::FileUse> file = {};

  // Such as a shell that has once listed a directory.
  bool isBlank() const { return uid && recent.requests() == 0 && total.bytes() == 0; }
};

struct TopTable {
  TopBy by = TopBy::kJob;
  double seconds = 0;  // that `recent` covers; 0: there are no rates
  bool complete = true;
  TopRow all = {};
  std::vector<TopRow> rows = {};

  double perSecond(uint64_t count) const {
    return seconds > 0 ? static_cast<double>(count) / seconds : 0;
  }
};

activity::Query topQuery(TopBy by);
// `before` may be `now` itself.
TopTable makeTopTable(const Mount& mount, TopBy by, TopSort sort, const activity::View& before,
                      const activity::View& now);

// The average number of threads that were waiting, or of requests in flight.
double waitingOf(const TopTable& table, const TopRow& row);

std::vector<std::string> topLines(const Mount& mount, const TopTable& table);
nlohmann::json topJson(const Mount& mount, const TopTable& table);

}  // namespace trainfs::tfs
