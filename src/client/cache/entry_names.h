// Directory entries as the client library passes them to the cache above it.
#pragma once

#include <string>
#include <string_view>

#include "trainfs/types.h"

namespace trainfs::client {

struct EntryName {
  InodeId directory;
  std::string_view name;
};

// The entry that an operation has found or created.
struct ToldName {
  InodeId directory;
  std::string name;
};

// An entry that the upper cache must stop using.
struct StaleName {
  InodeId directory;
  std::string name;  // empty: all entries of the directory
};

}  // namespace trainfs::client
