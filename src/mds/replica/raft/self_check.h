// A test of the loaded libraft, run before the MDS opens a target. libraft does not export its
// version, and has changed how it returns entries without changing its version or its soname.
#pragma once

#include <string>

namespace trainfs::mds {

// Passes entries through a leader and a follower in memory, encodes them as the log does, and reads
// them back. Returns what went wrong and what to do, or nothing if they came back unchanged.
std::string checkLogRoundTrip();

}  // namespace trainfs::mds
