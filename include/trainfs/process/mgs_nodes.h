// Where the server of a target finds MDT0: at the nodes that mkfs.trainfs has named, and at those
// that have served it since. The target file keeps these, for a start when the named ones are gone
// (docs/formats/target.md). Calls come from one thread; another one writes the file.
#pragma once

#include <future>
#include <string>
#include <vector>

#include "trainfs/process/target.h"

namespace trainfs {

class MgsNodes {
 public:
  // `directory`: of the target, whose lock the caller has as long as this lives.
  MgsNodes(std::string directory, Target target);

  // HOST[:PORT] each, the newest first.
  std::vector<std::string> all() const;
  // Says which nodes serve MDT0 now; to be called again and again. What is malformed is left out.
  void learn(const std::vector<std::string>& present);

 private:
  const std::string directory_;
  Target target_;
  std::future<void> saving_;
};

}  // namespace trainfs
