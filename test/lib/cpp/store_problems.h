// What is wrong in an MDT's store, for tests.
#pragma once

#include <string>
#include <vector>

#include "mds/maintenance/fsck/store_check.h"

namespace trainfs::mds {

inline std::vector<StoreCheck::Problem> damageOf(const View& view) {
  std::vector<StoreCheck::Problem> problems;
  StoreCheck(view, [&](auto problem) { problems.push_back(std::move(problem)); }).goOn();
  return problems;
}

// One line per thing; empty: nothing is.
inline std::vector<std::string> problemsOf(const View& view) {
  std::vector<std::string> lines;
  for (auto& problem : damageOf(view)) lines.push_back(problem.text);
  return lines;
}

}  // namespace trainfs::mds
