// The command line of `tfs setquota`. Pure, but for names of users, groups and projects.
#pragma once

#include <optional>
#include <string>

#include "admin/services/quota_client.h"
#include "tfs/cli/command_line.h"

namespace trainfs::tfs {

// What one of blocks and inodes gets; nothing: it stays as it is.
struct QuotaChange {
  std::optional<uint64_t> soft, hard;
  std::optional<uint64_t> graceSeconds;
};

struct SetquotaRequest : ParsedOptions {
  bool times = false;  // -t: graces are set, of all owners of that kind
  QuotaOwner owner;
  QuotaChange bytes, inodes;
  std::string path;
};

SetquotaRequest parseSetquota(int argc, char** argv);

// Sets the limits that are asked for. Returns what is wrong with the outcome, for a person to read.
std::string changeLimits(const SetquotaRequest& request, Quota& quota);

}  // namespace trainfs::tfs
