// What each MDT of this process does, "serving ..." or "standing by for ...", for the service
// manager: the process is ready as soon as all do their part. Any thread.
#pragma once

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "trainfs/process/server_process.h"

namespace trainfs::mds {

class Roles {
 public:
  Roles(ServerProcess& process, size_t mdts) : process_(process), roles_(mdts) {}

  void set(size_t mdt, std::string role) {
    std::lock_guard lock(mutex_);
    roles_[mdt] = std::move(role);
    if (std::ranges::find(roles_, "") == roles_.end())
      process_.serving(fmt::format("{}", fmt::join(roles_, ", ")));
  }

 private:
  ServerProcess& process_;
  std::mutex mutex_;
  std::vector<std::string> roles_;  // empty: it does not do its part yet
};

}  // namespace trainfs::mds
