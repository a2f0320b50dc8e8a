// The values that the options of `tfs key` take, and how they are printed. The parsers throw
// Failure with the status of a wrong command line.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "admin/cluster/mounts.h"
#include "auth/key_info.h"

namespace trainfs::tfs {

// "never" (0), a duration from `now`, a date, an ISO 8601 time, or "@" and a Unix time. Without a
// zone, the time is local. It must be in the future.
int64_t parseExpiry(const std::string& text, int64_t now);
uint32_t parseGrace(const std::string& text);
auth::Role parseRole(const std::string& text);

// Numbers or names. What is not given comes from this node's user database.
auth::User parseKeyUser(const std::string& user, const std::optional<std::string>& group,
                        const std::optional<std::string>& groups);

struct KeyDirectory {
  std::string path;            // from the root of the file system
  InodeId inode;               // kNoInode unless it was given below a mount
  std::optional<Mount> mount;  // that mount
};
// A path below a mount, or else an absolute path in the file system.
KeyDirectory parseKeyDirectory(const std::string& text);

// "2027-01-31T12:00:00Z", or "never" for 0.
std::string formatKeyTime(int64_t seconds);
// "directory /a, read-only", or "full".
std::string describeRights(const auth::KeyInfo& key);
// 16 hexadecimal digits.
std::string formatKeyId(uint64_t id);

}  // namespace trainfs::tfs
