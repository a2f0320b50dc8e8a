// One bounded step of a scan that finds the files with data on certain OSTs. Pure, but for reading
// the store.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

struct InodeScanStep {
  struct File {
    InodeId inode;
    uint64_t sizeBytes = 0, usedBytes = 0;
    std::string layoutRecord;
  };
  std::vector<File> files;                  // that were asked for
  std::map<uint32_t, uint64_t> chainBytes;  // by replicated chain or group, on one member
  InodeId last;                             // kNoInode: the scan is complete
};

// Finds the files with a single-copy stripe on one of `osts`, or a stripe on a parity group whose
// ID is among them. Of shared objects it finds one holder.
InodeScanStep scanInodesOnOsts(const View& view, InodeId after, const std::set<uint32_t>& osts,
                               bool sumChains);

}  // namespace trainfs::mds
