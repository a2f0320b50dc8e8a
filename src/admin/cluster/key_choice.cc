#include "admin/cluster/key_choice.h"

#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <map>
#include <mutex>
#include <thread>

#include "admin/cluster/mount_attributes.h"
#include "admin/output/plain_text.h"
#include "auth/keyring.h"
#include "auth/rpc_stream.h"

namespace trainfs::tfs {
namespace {

struct Choices {
  std::mutex mutex;
  std::string option;  // --key
  std::map<std::string, KeyChoice> bySource;
};

Choices& choices() {
  static Choices all;
  return all;
}

// It rereads the file, so a command that runs for days survives a rotation.
std::shared_ptr<auth::Keyring> openKeyring(const Mount& mount, const std::string& file) {
  return std::make_shared<auth::Keyring>(
      auth::Keyring::Options{.fsname = mount.fsname, .file = file});
}

KeyChoice namedKey(const Mount& mount, const std::string& file, const char* origin) {
  try {
    return {.keyring = openKeyring(mount, file), .named = true};
  } catch (const auth::Error& error) {
    return {.named = true, .error = std::string(origin) + ": " + error.what()};
  }
}

// $TRAINFS_KEY must not get in the way of commands for other file systems.
bool isForAnotherFileSystem(const Mount& mount, const std::string& file) {
  try {
    return auth::loadKeyFile(file)->key.fsname != mount.fsname;
  } catch (const auth::Error&) {
    return false;
  }
}

// Null if the file is missing, is not for this user, or is of no use to tfs.
std::shared_ptr<auth::Keyring> defaultKey(const Mount& mount, const std::string& file) {
  if (file.empty() || access(file.c_str(), R_OK) != 0) return nullptr;
  try {
    auto keyring = openKeyring(mount, file);
    return keyring->credential()->key.role != auth::Role::kServer ? keyring : nullptr;
  } catch (const auth::Error& error) {
    std::fprintf(stderr, "tfs: warning: ignoring a key: %s\n", printable(error.what()).c_str());
    return nullptr;
  }
}

std::string keyFileOfMount(const Mount& mount) {
  if (geteuid() != 0 || !mount.clientHasKey || mount.point.empty()) return {};
  // A client that is stopped never replies. The thread then ends with the process.
  std::packaged_task ask([point = mount.point] { return readMountAttribute(point, "key"); });
  auto reply = ask.get_future();
  std::thread(std::move(ask)).detach();
  if (reply.wait_for(std::chrono::seconds(5)) != std::future_status::ready) return {};
  const auto file = reply.get();
  return file ? *file : std::string();
}

KeyChoice findKey(const Mount& mount, const std::string& option) {
  if (!option.empty()) return namedKey(mount, option, "--key");
  const char* variable = std::getenv("TRAINFS_KEY");
  if (variable != nullptr && *variable != '\0' && !isForAnotherFileSystem(mount, variable))
    return namedKey(mount, variable, "$TRAINFS_KEY");
  if (auto keyring = defaultKey(mount, auth::defaultAdminKeyFile(mount.fsname))) return {keyring};
  if (auto keyring = defaultKey(mount, keyFileOfMount(mount))) return {keyring};
  return {defaultKey(mount, auth::defaultKeyFile(mount.fsname))};
}

}  // namespace

std::string useKeyFile(const std::string& path) {
  try {
    auth::loadKeyFile(path);
  } catch (const auth::Error& error) {
    return error.what();
  }
  const std::lock_guard lock(choices().mutex);
  choices().option = path;
  choices().bySource.clear();
  return {};
}

void useKeyring(const Mount& mount, std::shared_ptr<auth::Keyring> keyring) {
  const std::lock_guard lock(choices().mutex);
  choices().bySource[mount.source] = {.keyring = std::move(keyring)};
}

KeyChoice chooseKey(const Mount& mount) {
  auto& all = choices();
  const std::lock_guard lock(all.mutex);
  const auto [entry, isNew] = all.bySource.try_emplace(mount.source);
  if (isNew) entry->second = findKey(mount, all.option);
  return entry->second;
}

auth::PeerKey ownKey(const Mount& mount) {
  const auto keyring = chooseKey(mount).keyring;
  if (!keyring) return nullptr;
  const auto credential = keyring->credential();
  return {credential, &credential->key};
}

std::string keyAdvice(const Mount& mount, bool needsAdmin) {
  std::string used = "tfs found no key";
  if (const auto keyring = chooseKey(mount).keyring) {
    const auth::KeyInfo key = keyring->credential()->key;
    used = "tfs used the " + std::string(auth::roleName(key.role)) + " key '" + key.name + "' in " +
           keyring->file();
  }
  return used + "; give " + (needsAdmin ? "a valid admin key" : "a valid client or admin key") +
         " with --key FILE or $TRAINFS_KEY, or install it as " +
         (needsAdmin ? auth::defaultAdminKeyFile(mount.fsname)
                     : auth::defaultKeyFile(mount.fsname));
}

bool isDenial(const std::string& errors) {
  return errors.find(auth::kAccessDenied) != std::string::npos;
}

int errnoOfFailure(const std::string& errors) {
  return isDenial(errors) ? EPERM : ENOTCONN;
}

std::string onlyAdminMay(const Mount& mount, const std::string& action) {
  if (!ownKey(mount) && geteuid() == 0)
    return "only root may " + action +
           "; without a key, the MDS recognizes root by a source port below 1024, which NAT and "
           "user namespaces prevent; run this on the host's network, or give an admin key";
  if (!ownKey(mount)) return "only root may " + action;
  return "only an admin key may " + action + "; " + keyAdvice(mount, true);
}

}  // namespace trainfs::tfs
