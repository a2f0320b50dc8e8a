// Creates the tar files of shards so that they are spread evenly over the OSTs.
#pragma once

#include <string>
#include <vector>

namespace trainfs::tfs::pack {

// Creates empty files in `directory`, which may be on any file system. They must be of one kind, so
// that all go to the same pool. Throws Failure.
void createSpreadFiles(const std::string& directory, const std::vector<std::string>& names);

}  // namespace trainfs::tfs::pack
