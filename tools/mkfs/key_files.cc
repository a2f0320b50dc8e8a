#include "key_files.h"

#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <vector>

#include "auth/key_file.h"
#include "mds/base/system.h"
#include "mds/server/keys/first_keys.h"
#include "mds/server/keys/offline_keys.h"
#include "trainfs/process/target.h"

namespace trainfs {
namespace {

std::string firstKeyPath(const std::string& directory, const std::string& fsname, auth::Role role) {
  return std::filesystem::path(directory) / mds::keyFileName(fsname, role);
}

}  // namespace

void prepareKeyDirectory(const std::string& directory, const std::string& fsname, bool dryRun) {
  std::error_code error;
  for (const auth::Role role : mds::kFirstKeyRoles) {
    const auto path = firstKeyPath(directory, fsname, role);
    if (std::filesystem::exists(std::filesystem::symlink_status(path, error)))
      throw auth::Error(path + " exists already; remove it, or choose another --key-dir");
  }
  if (dryRun) return;
  std::filesystem::create_directories(directory, error);
  if (!error && access(directory.c_str(), W_OK | X_OK) != 0)
    error.assign(errno, std::generic_category());
  if (error)
    throw auth::Error("cannot write keys to " + directory + ": " + error.message() +
                      "; choose another --key-dir");
}

void writeFirstKeys(const std::string& directory, const std::string& fsname,
                    const std::map<auth::Role, std::string>& texts) {
  std::vector<std::string> written;
  try {
    for (const auto& [role, text] : texts) {
      const auto path = firstKeyPath(directory, fsname, role);
      auth::saveKeyFile(path, text, auth::IfExists::kFail);
      written.push_back(path);
    }
  } catch (const auth::Error&) {
    for (const auto& path : written) unlink(path.c_str());
    throw;
  }
  std::printf("keys are required; copy each file, with mode 0600, into %s on these nodes:\n",
              auth::keyDirectory().c_str());
  for (const auth::Role role : mds::kFirstKeyRoles)
    std::printf("  %s: %s\n", firstKeyPath(directory, fsname, role).c_str(),
                mds::nodesThatNeed(role));
}

void writeRescueKey(const std::string& file, const std::string& target) {
  Target found;
  if (auto wrong = loadTarget(target, found); !wrong.empty()) throw auth::Error(wrong);
  if (found.kind != Target::Kind::kMdt || found.index != 0)
    throw auth::Error(target + " is " + targetName(found) +
                      "; only the replicas of MDT0000 can sign a key");
  auth::saveKeyFile(file, mds::issueRescueKey(target + "/mdt", found.fsname, mds::systemTime()),
                    auth::IfExists::kFail);
  std::printf(
      "wrote %s, an admin key for %s that expires in one hour; use it to replace the lost one:\n"
      "  tfs --key %s key rotate admin --grace 0 --expires never HOST:/%s\n"
      "if that key is revoked or not listed, run 'key create admin --role admin' instead\n",
      file.c_str(), found.fsname.c_str(), file.c_str(), found.fsname.c_str());
}

}  // namespace trainfs
