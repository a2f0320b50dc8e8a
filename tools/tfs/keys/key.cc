// tfs key: its verbs, and those of them that write no file.
#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <ctime>
#include <nlohmann/json.hpp>
#include <set>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/services/key_client.h"
#include "auth/key_file.h"
#include "tfs/keys/key_commands.h"
#include "tfs/keys/key_options.h"
#include "tfs/keys/key_values.h"

namespace trainfs::tfs {
namespace {

const KeyOptions kKeyOptions = {
    .flags = {"read-only", "root-squash", "authority", "finish", "force", "json"},
    .withValue = {"role", "path", "uid", "gid", "groups", "expires", "grace", "output"}};

nlohmann::json keyTimeJson(int64_t seconds) {
  return seconds == 0 ? nlohmann::json() : nlohmann::json(formatKeyTime(seconds));
}

nlohmann::json keyJson(const auth::KeyInfo& key) {
  nlohmann::json json = {{"fsname", key.fsname},
                         {"name", key.name},
                         {"id", formatKeyId(key.id)},
                         {"generation", key.generation},
                         {"authority", formatKeyId(key.authority)},
                         {"role", std::string(auth::roleName(key.role))},
                         {"expires", keyTimeJson(key.expires)},
                         {"path", key.path},
                         {"read_only", key.readOnly},
                         {"root_squash", key.rootSquash},
                         {"uid", nullptr},
                         {"gid", nullptr},
                         {"groups", nlohmann::json::array()}};
  if (key.user)
    json.update({{"uid", key.user->uid}, {"gid", key.user->gid}, {"groups", key.user->groups}});
  return json;
}

const char* keyState(const ListedKey& listed) {
  if (listed.revoked != 0) return "revoked";
  return listed.expired ? "expired" : "valid";
}

void printKeys(const std::vector<ListedKey>& keys) {
  int width = 4;
  for (const auto& listed : keys) width = std::max(width, static_cast<int>(listed.key.name.size()));
  constexpr const char* kRow = "%-*s  %-6s  %-7s  %3s  %-20s  %s\n";
  std::printf(kRow, width, "NAME", "ROLE", "STATE", "GEN", "EXPIRES", "RIGHTS");
  for (const auto& listed : keys) {
    const auth::KeyInfo& key = listed.key;
    std::printf(kRow, width, key.name.c_str(), std::string(auth::roleName(key.role)).c_str(),
                keyState(listed), std::to_string(key.generation).c_str(),
                formatKeyTime(key.expires).c_str(), printable(describeRights(key)).c_str());
  }
}

void listKeys(const KeyArguments& arguments) {
  arguments.allowOnly({"json"}, "key list");
  const Mount mount = arguments.fileSystem(0);
  const auto keys = KeyClient(mount).list();
  if (!arguments.has("json")) {
    if (keys.empty()) std::printf("%s has no keys; see 'tfs auth --help'\n", mount.fsname.c_str());
    if (!keys.empty()) printKeys(keys);
    return;
  }
  auto all = nlohmann::json::array();
  for (const auto& listed : keys) {
    all.push_back(keyJson(listed.key));
    all.back().update(
        {{"state", keyState(listed)},
         {"created", keyTimeJson(listed.created)},
         {"revoked", keyTimeJson(listed.revoked)},
         {"previous_valid_until",
          keyTimeJson(listed.inGrace && listed.revoked == 0 ? listed.previousUntil : 0)}});
  }
  printJson(all);
}

void showKey(const KeyArguments& arguments) {
  arguments.allowOnly({"json"}, "key show");
  if (arguments.words.size() != 1) throw Failure(kExitUsage, "specify one key file");
  const auth::KeyInfo key = auth::loadKeyFile(arguments.words[0])->key;
  if (arguments.has("json")) {
    printJson(keyJson(key));
    return;
  }
  const auto line = [](const char* label, const std::string& value) {
    std::printf("%-13s%s\n", label, printable(value).c_str());
  };
  const bool expired = key.expires != 0 && key.expires <= std::time(nullptr);
  line("name:", key.name);
  line("file system:", key.fsname);
  line("role:", std::string(auth::roleName(key.role)));
  line("rights:", describeRights(key));
  line("expires:", formatKeyTime(key.expires) + (expired ? " (expired)" : ""));
  line("generation:", std::to_string(key.generation));
  line("id:", formatKeyId(key.id));
  line("authority:", formatKeyId(key.authority));
}

void revokeKeys(const KeyArguments& arguments) {
  arguments.allowOnly({"force"}, "key revoke");
  arguments.keyName();
  // No name of a key has a slash or starts with a dot.
  const std::string& last = arguments.words.back();
  const bool endsInPlace = last.find('/') != std::string::npos || last.starts_with('.');
  const size_t count = arguments.words.size() - (endsInPlace ? 1 : 0);
  const std::set<std::string> names(arguments.words.begin(), arguments.words.begin() + count);
  const Mount mount = arguments.fileSystem(count);
  const KeyClient client(mount);
  std::vector<ListedKey> chosen;
  std::set<std::string> known, revoked;
  for (const auto& listed : client.list(names.size() == 1 ? *names.begin() : "")) {
    if (!names.contains(listed.key.name)) continue;
    known.insert(listed.key.name);
    if (listed.revoked != 0) continue;
    chosen.push_back(listed);
    revoked.insert(listed.key.name);
  }
  for (const auto& name : names)
    if (!known.contains(name))
      throw Failure(ENOENT, "there is no key '" + name +
                                "', so nothing was revoked; 'tfs key list' shows the keys");
  if (!chosen.empty()) client.revoke(chosen, arguments.has("force"));
  for (const auto& name : names)
    std::printf(
        revoked.contains(name) ? "revoked the key '%s'\n" : "the key '%s' was revoked already\n",
        name.c_str());
}

constexpr const char* kRotateForms = R"(tfs key rotate: specify what to rotate:
  tfs key rotate NAME [-o FILE]        write a new file for one key, with the same rights
  tfs key rotate --authority           create a new authority; then rotate every key
  tfs key rotate --authority --finish  retire the old authority
None of them needs an unmount or a restart. 'tfs key list' shows the names.
)";

void rotate(const KeyArguments& arguments) {
  const auto& words = arguments.words;
  const bool hasName = !words.empty() && words[0].find('/') == std::string::npos;
  if (arguments.has("authority") && (!hasName || pathExists(words[0])))
    return rotateAuthority(arguments);
  if (hasName && !arguments.has("authority") && !arguments.has("finish"))
    return rotateKey(arguments);
  std::fputs(kRotateForms, stderr);
  throw Failure(kExitUsage, "");
}

constexpr KeyVerb kKeyVerbs[] = {{"create", createKey},
                                 {"list", listKeys},
                                 {"show", showKey},
                                 {"revoke", revokeKeys},
                                 {"rotate", rotate}};

int runKey(int argc, char** argv) {
  return runKeyVerb(kKey, kKeyOptions, kKeyVerbs, argc, argv);
}

constexpr const char* kKeyHelp = R"(Usage: tfs key create NAME [OPTION]... [PATH|SOURCE]
       tfs key list [--json] [PATH|SOURCE]
       tfs key show [--json] FILE
       tfs key revoke [--force] NAME... [PATH|SOURCE]
       tfs key rotate NAME [-o FILE] [--grace TIME] [--expires TIME] [--force] [PATH|SOURCE]
       tfs key rotate --authority [--finish [--force]] [PATH|SOURCE]
Manages the keys of a file system. A key is one small file, which is all that a node needs. Every
command but 'show' requires an admin key.

  create   issue a key, and write its file
  list     show the state, rights, expiry and generation of all keys
  show     show what a key file allows
  revoke   refuse the keys from now on, and end their sessions
  rotate   issue the next generation of a key; running programs notice when their file is replaced

  -o, --output FILE      the key file (default: ./NAME.key); only 'rotate' replaces a file
      --role ROLE        client (default), admin or server
      --path DIR         limit a client key to a directory of the file system, or of a mount
      --read-only        the key changes nothing
      --root-squash      root acts as the user nobody
      --uid USER         every request acts as this user, with the groups that it has on this node
      --gid GROUP        with --uid: another primary group
      --groups LIST      with --uid: other supplementary groups, separated by commas
      --expires TIME     90s, 12h, 30d, 2030-01-31, 2030-01-31T12:00Z, or never (default)
      --grace TIME       how long the previous generation stays valid (default: 24h)
      --authority        create a new authority, which signs all keys from now on
      --finish           with --authority: retire the old authority
  -f, --force            go ahead even if that locks out nodes or the last administrator
      --json             print JSON
      --key FILE         the admin key to use
  -h, --help             print this help

Examples:
  tfs key create gpu-nodes --root-squash
  tfs key create alice --uid alice --path /home/alice --expires 30d
  tfs key rotate client -o /etc/trainfs/trainfs.key
  tfs key revoke alice
)";

}  // namespace

const Command kKey = {"key", "create, list, revoke and rotate keys", kKeyHelp, runKey};

}  // namespace trainfs::tfs
