// tfs key create, and tfs key rotate NAME: the commands that write a key file.
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>

#include "admin/cluster/key_choice.h"
#include "admin/cluster/mount_attributes.h"
#include "admin/output/plain_text.h"
#include "admin/services/auth_survey.h"
#include "admin/services/key_client.h"
#include "auth/key_file.h"
#include "tfs/keys/key_commands.h"
#include "tfs/keys/key_options.h"
#include "tfs/keys/key_values.h"

namespace trainfs::tfs {
namespace {

constexpr uint32_t kGraceSecondsDefault = 24 * 3600;
// If the reply is lost, this command needs its own key to ask again.
constexpr uint32_t kOwnGraceSecondsMin = 60;

std::string outputOf(const KeyArguments& arguments) {
  auto path = arguments.value("output").value_or(arguments.keyName() + ".key");
  if (path.empty() || path == "-")
    throw Failure(kExitUsage, "--output needs the name of a file; a key is never printed");
  if (struct stat status{};
      path.ends_with('/') || (stat(path.c_str(), &status) == 0 && S_ISDIR(status.st_mode)))
    throw Failure(EISDIR, path + " is a directory; --output needs the name of a file");
  return path;
}

auth::KeyInfo describedKey(const KeyArguments& arguments) {
  auth::KeyInfo key{
      .name = arguments.keyName(),
      .id = 1,  // for the check below; the MDS chooses it
      .role = parseRole(arguments.value("role").value_or("client")),
      .expires = parseExpiry(arguments.value("expires").value_or("never"), std::time(nullptr)),
      .readOnly = arguments.has("read-only"),
      .rootSquash = arguments.has("root-squash")};
  if (const auto user = arguments.value("uid"))
    key.user = parseKeyUser(*user, arguments.value("gid"), arguments.value("groups"));
  else if (arguments.has("gid") || arguments.has("groups"))
    throw Failure(kExitUsage, "--gid and --groups require --uid");
  if (arguments.has("path") && key.role != auth::Role::kClient)
    throw Failure(kExitUsage, "only a client key can be limited to a directory");
  if (auto wrong = auth::checkKeyInfo(key); !wrong.empty()) throw Failure(kExitUsage, wrong);
  return key;
}

// A name can have several keys, of which at most one is valid.
ListedKey keyToRotate(const KeyClient& client, const std::string& name) {
  const auto keys = client.list(name);
  if (keys.empty())
    throw Failure(ENOENT, "there is no key '" + name + "'; 'tfs key list' shows the keys");
  const auto& best = *std::ranges::max_element(keys, {}, [](const ListedKey& each) {
    return std::tuple(each.isValid(), each.revoked == 0, each.created);
  });
  if (best.revoked != 0)
    throw Failure(EINVAL, "the key '" + name + "' has been revoked; create a new one");
  return best;
}

void requireSameKey(const std::string& path, const auth::KeyInfo& key) {
  std::string reason;
  try {
    const auto present = auth::loadKeyFile(path);
    if (present->key.id == key.id) return;
    reason = path + " holds another key, '" + present->key.name + "' with the ID " +
             formatKeyId(present->key.id);
  } catch (const auth::Error& error) {
    reason = error.what();
  }
  throw Failure(EEXIST, "only a file of the same key is replaced, but " + reason);
}

// Only two generations can be valid, so the next rotation ends the grace period of the last one.
void requireNoUserOfPrevious(const Mount& mount, const ListedKey& listed) {
  const auth::KeyInfo& key = listed.key;
  const auto survey = surveyAuth(mount);
  auto lines = survey.peersThat([&](const PeerAuth& peer) {
    return peer.keyId == key.id && peer.generation < key.generation;
  });
  if (const auto own = ownKey(mount); own && own->id == key.id && own->generation < key.generation)
    lines.emplace_back("this command");
  // After an expiry, servers are unreachable because they need the new generation.
  const auto unreachable = listed.expired ? std::vector<std::string>() : survey.unreachable();
  if (lines.empty() && unreachable.empty()) return;
  printSection("still on generation " + std::to_string(key.generation - 1), lines);
  printSection("unreachable, so their peers are unknown", unreachable);
  throw Failure(EBUSY, "another rotation would lock out the nodes that use generation " +
                           std::to_string(key.generation - 1) + " of the key '" + key.name +
                           "'; install generation " + std::to_string(key.generation) +
                           " there first, or add --force");
}

void saveIssued(const std::string& path, const std::string& text, auth::IfExists ifExists,
                const std::string& name) {
  try {
    auth::saveKeyFile(path, text, ifExists);
  } catch (const auth::Error& error) {
    throw Failure(EIO, std::string(error.what()) + "; the key '" + name +
                           "' was issued, but is lost; 'tfs key rotate " + name +
                           " -o FILE' writes a new file for it");
  }
}

}  // namespace

bool pathExists(const std::string& path) {
  struct stat status{};
  return lstat(path.c_str(), &status) == 0;
}

void requireWritable(const std::string& path) {
  std::string probe = path + ".XXXXXX";
  const int fd = mkstemp(probe.data());
  const std::string filler(4096, '\0');
  const int error = fd < 0 || write(fd, filler.data(), filler.size()) < 0 ? errno : 0;
  if (fd >= 0) {
    close(fd);
    unlink(probe.c_str());
  }
  if (error != 0) throw Failure(error, "cannot write " + path + ": " + std::strerror(error));
}

auth::KeyInfo issueKey(const KeyClient& client, const auth::KeyInfo& key, const std::string& path) {
  const std::string text = client.create(key);
  saveIssued(path, text, auth::IfExists::kFail, key.name);
  return auth::parseKeyFile(text, path)->key;
}

void createKey(const KeyArguments& arguments) {
  arguments.allowOnly(
      {"role", "path", "read-only", "root-squash", "uid", "gid", "groups", "expires", "output"},
      "key create");
  auth::KeyInfo key = describedKey(arguments);
  const auto directory = arguments.has("path") ? parseKeyDirectory(*arguments.value("path"))
                                               : KeyDirectory{.path = "/"};
  key.path = directory.path;
  key.root = directory.inode;
  const std::string path = outputOf(arguments);
  if (pathExists(path))
    throw Failure(EEXIST, path + " exists already; remove it, or choose another file with -o");
  requireWritable(path);
  const Mount mount = directory.mount && arguments.words.size() == 1
                          ? withPresentServers(*directory.mount)
                          : arguments.fileSystem(1);
  if (directory.mount && directory.mount->fsname != mount.fsname)
    throw Failure(EXDEV, "--path is on the file system " + directory.mount->fsname +
                             ", and not on " + mount.fsname);
  key = issueKey(KeyClient(mount), key, path);
  std::printf("wrote %s: %s key '%s' for %s; rights: %s; expires: %s\n", printable(path).c_str(),
              std::string(auth::roleName(key.role)).c_str(), key.name.c_str(), key.fsname.c_str(),
              printable(describeRights(key)).c_str(), formatKeyTime(key.expires).c_str());
}

void rotateKey(const KeyArguments& arguments) {
  arguments.allowOnly({"output", "grace", "expires", "force"}, "key rotate NAME");
  const std::string path = outputOf(arguments);
  const auto givenGrace = arguments.value("grace");
  uint32_t grace = givenGrace ? parseGrace(*givenGrace) : kGraceSecondsDefault;
  std::optional<int64_t> expires;
  if (const auto text = arguments.value("expires"))
    expires = parseExpiry(*text, std::time(nullptr));
  const Mount mount = arguments.fileSystem(1);
  const KeyClient client(mount);
  const ListedKey listed = keyToRotate(client, arguments.keyName());
  const auth::KeyInfo& key = listed.key;
  if (listed.expired && !expires)
    throw Failure(EINVAL, "the key '" + key.name + "' has expired; renew it with --expires");
  const bool replaces = pathExists(path);
  if (replaces) requireSameKey(path, key);
  requireWritable(path);
  if (listed.inGrace && !arguments.has("force")) requireNoUserOfPrevious(mount, listed);
  if (const auto own = ownKey(mount); own && own->id == key.id)
    grace = std::max(grace, kOwnGraceSecondsMin);

  const int64_t newExpiry = expires.value_or(key.expires);
  saveIssued(path, client.rotate(key, grace, newExpiry),
             replaces ? auth::IfExists::kReplace : auth::IfExists::kFail, key.name);
  std::printf("wrote %s: generation %u of the key '%s'; expires: %s\n", printable(path).c_str(),
              key.generation + 1, key.name.c_str(), formatKeyTime(newExpiry).c_str());
  int64_t until = std::time(nullptr) + grace;
  if (key.expires != 0) until = std::min(until, key.expires);
  if (grace == 0 || listed.expired)
    std::printf("generation %u is no longer valid", key.generation);
  else
    std::printf("generation %u is valid until %s", key.generation, formatKeyTime(until).c_str());
  std::printf("; copy the new file over the old one on every node that has it\n");
  if (listed.inGrace) std::printf("generation %u is no longer valid\n", key.generation - 1);
  constexpr int64_t kExpiryWarningSeconds = int64_t{14} * 24 * 3600;
  if (!expires && newExpiry != 0 && newExpiry - std::time(nullptr) < kExpiryWarningSeconds)
    warning(kKey.name, "the key still expires at " + formatKeyTime(newExpiry) +
                           "; only a rotation with --expires renews it");
}

}  // namespace trainfs::tfs
