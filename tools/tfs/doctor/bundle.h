// The archive of `tfs doctor --bundle`. It holds the output of tfs commands, logs and
// configuration, and never reads a key file.
#pragma once

#include <map>
#include <string>

#include "admin/cluster/mounts.h"

namespace trainfs::tfs {

// Replaces PEM blocks, and the values of settings that can be secret. Pure.
std::string withoutSecrets(const std::string& text);

// Writes a new gzip-compressed tar file that also has `reports`, by name. Returns what has failed,
// or an empty string.
std::string writeBundle(const Mount& mount, const std::string& path,
                        std::map<std::string, std::string> reports);

}  // namespace trainfs::tfs
