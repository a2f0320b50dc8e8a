// The manager's web page, and the same as JSON. Pure.
#pragma once

#include <chrono>
#include <string>

#include "manager/monitor/watched_state.h"

namespace trainfs::manager {

std::string statusPage(const tfs::Mount& source, const std::string& manager,
                       const WatchedState::View& view, std::chrono::steady_clock::time_point now);
std::string statusJson(const tfs::Mount& source, const WatchedState::View& view);

}  // namespace trainfs::manager
