// tfs auth: turns keys on for a running file system, and shows who uses which.
#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>

#include "admin/cluster/key_choice.h"
#include "admin/cluster/mds_connection.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/services/auth_survey.h"
#include "admin/services/key_client.h"
#include "auth/key_file.h"
#include "mds/server/keys/first_keys.h"
#include "tfs/keys/key_commands.h"
#include "tfs/keys/key_options.h"
#include "tfs/keys/key_values.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

const KeyOptions kAuthOptions = {.flags = {"force", "json"}, .withValue = {"key-dir"}};

void printUnknown(const AuthSurvey& survey) {
  printSection("unreachable", survey.unreachable());
  printSection("down, so their keys are unknown", survey.downOsts);
}

// ---- enable ----

// The files of those first keys that have never been issued. Checks that they can be written.
std::map<auth::Role, std::string> missingFirstKeys(const Mount& mount, const KeyClient& client,
                                                   const std::filesystem::path& directory) {
  std::map<auth::Role, std::string> missing;
  for (const auth::Role role : mds::kFirstKeyRoles) {
    if (!client.list(std::string(auth::roleName(role))).empty()) continue;
    const std::string path = directory / mds::keyFileName(mount.fsname, role);
    if (pathExists(path))
      throw Failure(EEXIST, path + " exists already; remove it, or choose another --key-dir");
    std::error_code ignored;  // requireWritable() reports it
    std::filesystem::create_directories(directory, ignored);
    requireWritable(path);
    missing[role] = path;
  }
  return missing;
}

void enable(const KeyArguments& arguments) {
  arguments.allowOnly({"key-dir", "force"}, "auth enable");
  const std::string directory = arguments.value("key-dir").value_or(auth::keyDirectory());
  if (directory.empty()) throw Failure(kExitUsage, "--key-dir needs a directory");
  const Mount mount = arguments.fileSystem(0);
  const KeyClient client(mount);
  // A file system that requires keys has been set up, and its first keys may be gone on purpose.
  const auto missing = client.policy().mode == auth::Mode::kRequired
                           ? std::map<auth::Role, std::string>()
                           : missingFirstKeys(mount, client, directory);
  const uint64_t version = client.enable(arguments.has("force"));
  std::printf("keys are optional: %s accepts nodes with and without one\n", mount.fsname.c_str());
  for (const auth::Role role : mds::kFirstKeyRoles) {
    const std::string name(auth::roleName(role));
    if (!missing.contains(role)) continue;
    issueKey(client, {.name = name, .role = role}, missing.at(role));
    std::printf("wrote %s, for %s\n", printable(missing.at(role)).c_str(),
                mds::nodesThatNeed(role));
  }
  if (!missing.empty())
    std::printf("copy the files, with mode 0600, into %s on those nodes, the servers first\n",
                printable(auth::keyDirectory()).c_str());
  const auto survey = awaitPolicy(mount, version);
  printSection("without a key", survey.withoutKey(mount.fsname));
  printUnknown(survey);
  std::printf("when 'tfs auth status' lists no node without a key, run 'tfs auth require'\n");
}

// ---- status ----

using Generations = std::map<uint64_t, uint32_t>;  // the newest, by the ID of the key

bool isOutdated(const PeerAuth& peer, const Generations& newest) {
  const auto found = newest.find(peer.keyId);
  return peer.generation != 0 && found != newest.end() && peer.generation < found->second;
}

nlohmann::json serverJson(const ServerAuth& server) {
  const bool replied = server.error.empty();
  return {{"mdt", server.target},
          {"address", textOrNull(server.address.host.empty() ? "" : hostPortText(server.address))},
          {"error", textOrNull(server.error)},
          {"mode", textOrNull(replied ? std::string(auth::modeName(server.mode)) : "")},
          {"policy_version", server.policyVersion},
          {"key", textOrNull(server.key)},
          {"key_file", textOrNull(server.keyFile)}};
}

nlohmann::json peerJson(const PeerAuth& peer, const Generations& newest) {
  return {{"kind", peer.kind},
          {"name", peer.name},
          {"host", textOrNull(peer.host)},
          {"has_key", peer.keyId != 0},
          {"key", textOrNull(peer.key)},
          {"generation", peer.generation},
          {"authority", textOrNull(peer.authority != 0 ? formatKeyId(peer.authority) : "")},
          {"outdated", isOutdated(peer, newest)}};
}

void printAuthJson(const Mount& mount, const auth::Policy& policy, const AuthSurvey& survey,
                   const Generations& newest) {
  nlohmann::json json = {{"fsname", mount.fsname},
                         {"mode", std::string(auth::modeName(policy.mode))},
                         {"encrypt_data", policy.encryptData},
                         {"policy_version", policy.version},
                         {"authorities", nlohmann::json::array()},
                         {"servers", nlohmann::json::array()},
                         {"peers", nlohmann::json::array()},
                         {"without_key", survey.withoutKey(mount.fsname)},
                         {"unreachable", survey.unreachable()},
                         {"down_osts", survey.downOsts}};
  for (const uint64_t id : policy.authorities) json["authorities"].push_back(formatKeyId(id));
  for (const auto& server : survey.servers) json["servers"].push_back(serverJson(server));
  for (const auto& peer : survey.peers) json["peers"].push_back(peerJson(peer, newest));
  printJson(json);
}

void printAuthStatus(const Mount& mount, const auth::Policy& policy, const AuthSurvey& survey,
                     const Generations& newest) {
  std::printf("mode: %s\n", std::string(auth::modeName(policy.mode)).c_str());
  if (policy.mode == auth::Mode::kOff) {
    std::printf("%s has no keys; 'tfs auth enable' creates them\n", mount.fsname.c_str());
    return;
  }
  std::printf("bulk data: %s\n",
              policy.encryptData ? "encrypted" : "encrypted only for mounts with -o encrypt");
  std::printf("authority: %s\n", formatKeyId(policy.authorities.back()).c_str());
  if (policy.authorities.size() > 1)
    std::printf("old authority: %s, until 'tfs key rotate --authority --finish'\n",
                formatKeyId(policy.authorities.front()).c_str());
  std::vector<std::string> servers, keys;
  for (const auto& server : survey.servers)
    if (server.error.empty())
      servers.push_back(server.describe() + ": " + std::string(auth::modeName(server.mode)) +
                        (server.key.empty() ? ", no key" : ", key '" + server.key + "'") +
                        (server.policyVersion < policy.version ? ", older policy" : ""));
  printSection("metadata servers", servers);
  std::map<std::string, size_t> users;
  for (const auto& peer : survey.peers)
    if (!peer.key.empty() && !peer.isMds()) ++users[peer.key];
  for (const auto& [key, count] : users) keys.push_back(key + ": " + std::to_string(count));
  printSection("connections, by key", keys);
  printSection("on an older generation",
               survey.peersThat([&](const PeerAuth& peer) { return isOutdated(peer, newest); }));
  const auto lacking = survey.withoutKey(mount.fsname);
  printSection("without a key", lacking);
  printUnknown(survey);
  if (!lacking.empty()) return;
  std::printf("every connected node has a key\n");
  if (!survey.unreachable().empty() || !survey.downOsts.empty())
    std::printf("a server that is down or unreachable may lack a valid key; read its log\n");
}

void showAuth(const KeyArguments& arguments) {
  arguments.allowOnly({"json"}, "auth status");
  const Mount mount = arguments.fileSystem(0);
  auth::Policy policy;
  try {
    policy = KeyClient(mount).policy();
  } catch (const Failure& error) {
    // A file system below the feature level of keys has none.
    if (error.code != EOPNOTSUPP) throw;
  }
  Generations newest;
  for (const auto& key : policy.keys) newest[key.id] = key.generation;
  const auto survey = policy.mode != auth::Mode::kOff ? surveyAuth(mount) : AuthSurvey();
  (arguments.has("json") ? printAuthJson : printAuthStatus)(mount, policy, survey, newest);
}

// ---- require, encrypt ----

void requireAllHaveKeys(const Mount& mount) {
  if (const auto own = ownKey(mount); !own || own->role != auth::Role::kAdmin)
    throw Failure(EPERM, "without an admin key you would lock yourself out; " +
                             keyAdvice(mount, true) + ", or add --force");
  const auto survey = surveyAuth(mount);
  const auto lacking = survey.withoutKey(mount.fsname);
  if (lacking.empty() && survey.unreachable().empty()) return;
  printSection("without a key", lacking);
  printUnknown(survey);
  throw Failure(EBUSY, lacking.empty()
                           ? "an unreachable MDS may lack a key; start it, or add --force"
                           : "some nodes have no key; install it there and wait a few seconds, "
                             "or add --force to lock them out");
}

void require(const KeyArguments& arguments) {
  arguments.allowOnly({"force"}, "auth require");
  const Mount mount = arguments.fileSystem(0);
  const KeyClient client(mount);
  if (client.policy().mode == auth::Mode::kOptional && !arguments.has("force"))
    requireAllHaveKeys(mount);
  const auto survey = awaitPolicy(mount, client.require());
  std::printf("keys are required: %s refuses nodes without one\n", mount.fsname.c_str());
  if (survey.error.empty()) printUnknown(survey);
}

void encrypt(const KeyArguments& arguments) {
  arguments.allowOnly({}, "auth encrypt");
  const auto on = arguments.words.empty() ? std::nullopt : parseBoolean(arguments.words[0]);
  if (!on) throw Failure(kExitUsage, "specify 'encrypt on' or 'encrypt off'");
  const Mount mount = arguments.fileSystem(1);
  const KeyClient client(mount);
  awaitPolicy(mount, client.encrypt(*on));
  std::printf(*on ? "bulk data is encrypted; connections change over within seconds\n"
                  : "new connections encrypt bulk data only for mounts with -o encrypt\n");
  if (*on && client.policy().mode != auth::Mode::kRequired)
    std::printf("nodes without a key do not encrypt; 'tfs auth require' refuses them\n");
}

constexpr KeyVerb kAuthVerbs[] = {
    {"enable", enable}, {"status", showAuth}, {"require", require}, {"encrypt", encrypt}};

int runAuth(int argc, char** argv) {
  return runKeyVerb(kAuth, kAuthOptions, kAuthVerbs, argc, argv);
}

constexpr const char* kAuthHelp = R"(Usage: tfs auth enable [--key-dir DIR] [--force] [PATH|SOURCE]
       tfs auth status [--json] [PATH|SOURCE]
       tfs auth require [--force] [PATH|SOURCE]
       tfs auth encrypt on|off [PATH|SOURCE]
Turns on authentication while the file system is in use. Requires an admin key, or root for as long
as keys are not required.

  enable    create an admin, a server and a client key, and accept nodes with and without a key
  status    show the mode, and list the nodes that have no key or an older generation of one
  require   refuse nodes without a key
  encrypt   encrypt the bulk data of all mounts and servers; requests to an MDS always are

      --key-dir DIR      where 'enable' writes the key files (default: /etc/trainfs)
  -f, --force            enable: accept nodes without a key again; require: lock such nodes out
      --json             print the status as JSON
      --key FILE         the admin key to use
  -h, --help             print this help

Examples:
  tfs auth enable
  tfs auth status
  tfs auth require mds1:/trainfs
)";

}  // namespace

const Command kAuth = {"auth", "enable and require keys, and encrypt bulk data", kAuthHelp,
                       runAuth};

}  // namespace trainfs::tfs
