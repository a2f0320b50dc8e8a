// Decides what the request importFiles does to each name. Reads only its view.
#pragma once

#include <string>
#include <vector>

#include "buckets.capnp.h"
#include "mds/coordination/leases/lease_table.h"
#include "mds/state/model/command.h"
#include "mds/state/store/store.h"
#include "trainfs/result.h"

namespace trainfs::mds {

struct ImportEntry {
  ImportedFile file;
  bool mayReplace = false;
  std::string replaces;
};
// EINVAL: there are too many, or two have one name.
Result<std::vector<ImportEntry>> decodeImports(capnp::List<rpc::bucket::Import>::Reader in);

struct ImportPlan {
  struct Outcome {
    rpc::bucket::ImportOutcome::Kind kind = rpc::bucket::ImportOutcome::Kind::FAILED;
    int error = 0;
    uint16_t mdt = 0;
    std::string present;
  };
  std::vector<Outcome> outcomes;    // of each entry, if the command succeeds
  std::vector<ImportedFile> files;  // for the command, without their new inode numbers
  std::vector<size_t> entries;      // of each of those files
  UpdateVersionsOp updates;         // for entries that are `unchanged`
  Outdated outdated;
};
Result<ImportPlan> planImport(const View& view, InodeId directory,
                              const std::vector<ImportEntry>& entries);

}  // namespace trainfs::mds
