// Figures of a client or a server, for people and for programs.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "tfs/status/stats_text.h"

namespace trainfs::tfs {

// Times in microseconds; those of the parts are averages, too.
std::string statsTable(const std::string& name, const Stats& stats);

// "request.read" becomes {"request": {"read": ...}}.
nlohmann::json statsJson(const Stats& stats);

}  // namespace trainfs::tfs
