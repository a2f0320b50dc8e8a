// What tfs backup and tfs recover share: their options, and the policy file.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "backup/backup_run.h"
#include "backup_formats/policy.h"
#include "tfs/cli/command_line.h"

namespace trainfs::tfs {

struct BackupRequest : BackupScope, ParsedOptions {
  std::string verb;
  std::vector<std::string> words;
  std::string policyFile = "/etc/trainfs/backup.toml", target;
  bool json = false, quick = false;
  bool partial = false, settings = false;
};

// Returns the exit status if the command is over.
std::optional<int> parseBackupRequest(const Command& command, int argc, char** argv,
                                      BackupRequest& request);
// `allowed` has the long names of the verb's options. Returns what is wrong, or an empty string.
std::string checkOptions(const BackupRequest& request, const std::vector<std::string>& allowed);

// Local time: "2026-03-01 14:00[:05]", a day alone for its end, "3d" for so long ago, or
// "@SECONDS".
std::optional<int64_t> parseBackupTime(const std::string& text, int64_t now);
std::string formatMoment(int64_t seconds);

// Throws Failure.
backup::Policy loadPolicy(const BackupRequest& request);

}  // namespace trainfs::tfs
