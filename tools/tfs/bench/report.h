// The output of `tfs bench`. Pure.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "tfs/bench/verdict.h"

namespace trainfs::tfs::bench {

struct Report {
  std::string directory = {};
  double seconds = 0;
  Allowance allowance = {};
  Measurements measured = {};
  std::vector<Problem> problems = {};  // of the run as a whole
};

// Those of the run and of its ranks, and notes on what is missing. Equal ones appear once.
std::vector<Problem> allProblems(const Report& report, const Assessment& all);
std::string reportText(const Report& report, const Assessment& all);
nlohmann::json reportJson(const Report& report, const Assessment& all);

}  // namespace trainfs::tfs::bench
