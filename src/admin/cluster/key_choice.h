// Which key this command uses for each file system, and what it says when the key is refused. The
// first use for a mount source decides for the rest of the process. Thread-safe.
#pragma once

#include <memory>
#include <string>

#include "admin/cluster/mounts.h"
#include "auth/key_info.h"

namespace trainfs::auth {
class Keyring;
}

namespace trainfs::tfs {

// For --key. Returns what is wrong with the file, or an empty string.
std::string useKeyFile(const std::string& path);

// For a daemon that has a keyring of its own. It must have a key, or be null.
void useKeyring(const Mount& mount, std::shared_ptr<auth::Keyring> keyring);

struct KeyChoice {
  std::shared_ptr<auth::Keyring> keyring;  // null: no key
  bool named = false;                      // by --key or $TRAINFS_KEY
  std::string error;                       // why the named file cannot be used
};
// Tries --key, $TRAINFS_KEY, FSNAME.admin.key, the key of the mount, and FSNAME.key.
KeyChoice chooseKey(const Mount& mount);

// Null: tfs has no key for this file system.
auth::PeerKey ownKey(const Mount& mount);

// Which key tfs has used, and how to give it another one.
std::string keyAdvice(const Mount& mount, bool needsAdmin);

// Whether a failure of askServers() is a refusal of the key, or of its absence.
bool isDenial(const std::string& errors);
// EPERM for a denial, otherwise ENOTCONN.
int errnoOfFailure(const std::string& errors);

// The message for a reply with EPERM. `action` completes "only root may".
std::string onlyAdminMay(const Mount& mount, const std::string& action);

}  // namespace trainfs::tfs
