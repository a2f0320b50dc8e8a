// The names of an OST's objects, a part at a time, for the check of a whole file system. Reads
// directories: for a thread that nobody else waits for.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::oss {

// Objects are in 65,536 directories, by their number.
std::string objectDirectory(const std::string& target, uint16_t directory);

struct ObjectList {
  std::vector<ObjectId> objects;
  uint32_t next = 0;  // where to go on; 0: there are no more
};

// `target`: the directory of the OST. `place`: 0, or the `next` before. Errno of a directory that
// cannot be read, logged.
Result<ObjectList> listObjects(const std::string& target, uint32_t place);

}  // namespace trainfs::oss
