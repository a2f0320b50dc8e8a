#include "admin/health/key_health.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <ctime>
#include <map>
#include <optional>
#include <set>
#include <tuple>

#include "admin/cluster/key_choice.h"
#include "admin/health/backup_health.h"
#include "admin/output/counts.h"
#include "admin/output/durations.h"
#include "admin/output/plain_text.h"

namespace trainfs::tfs {
namespace {

constexpr int64_t kKeyHour = 3600, kKeyDay = 24 * kKeyHour;
constexpr int64_t kKeyNoticeMax = 14 * kKeyDay, kKeyNoticeMin = kKeyHour / 4;
constexpr int64_t kGraceDegradedSeconds = 6 * kKeyHour;
constexpr size_t kKeyUsersListedMax = 5, kKeyUserBytesMax = 160;

using KeyUsers = std::vector<const PeerAuth*>;

// The finding, and the time by which it is sorted among those of its severity.
struct DatedFinding {
  HealthFinding finding;
  int64_t seconds = 0;
  std::string keyName;
};

// The key of one person, job or volume. On a large cluster one of these is always about to end, so
// they do not affect the state of the file system.
bool isPersonalKey(const auth::KeyInfo& key) {
  return key.user.has_value() || key.isLimitedToDirectory();
}

// Alert rules match the kind, and must be able to leave personal keys out.
const char* expiryKindOf(const auth::KeyInfo& key) {
  return isPersonalKey(key) ? "key_expires_personal" : "key_expires";
}

// For how long the newest generation was issued. The MDS does not store the time of a rotation, so
// for a rotated key this is the mean over its generations.
int64_t lifetimeOfKey(const ListedKey& listed) {
  return (listed.key.expires - listed.created) / std::max<int64_t>(listed.key.generation, 1);
}

// A key that is short-lived by design must be quiet for most of its life. A server or admin key
// counts as such only if it is renewed that often.
int64_t noticeSecondsOfKey(const ListedKey& listed) {
  const int64_t lifetime = lifetimeOfKey(listed);
  const bool isRenewedOften = listed.key.generation > 1 && lifetime <= kKeyNoticeMax / 2;
  if (listed.key.role != auth::Role::kClient && !isRenewedOften) return kKeyNoticeMax;
  return std::clamp(lifetime / 3, kKeyNoticeMin, kKeyNoticeMax);
}

bool expiresSoon(const ListedKey& listed, int64_t now) {
  return listed.revoked == 0 && listed.key.expires != 0 &&
         listed.key.expires - now < noticeSecondsOfKey(listed);
}

bool graceEndsSoon(const ListedKey& listed, int64_t now) {
  return listed.revoked == 0 && listed.inGrace && listed.previousUntil - now < kKeyNoticeMax;
}

std::string keyTargetOf(auth::Role role, const std::string& name) {
  return fmt::format("{} key '{}'", auth::roleName(role), name);
}

std::string describeKeyEnd(int64_t end, int64_t now) {
  int64_t left = std::max<int64_t>(end - now, 0);
  left -= left % (left >= kKeyDay ? kKeyHour : left >= kKeyHour ? 60 : 1);
  return fmt::format("in {}, at {}", formatDuration(left), utcText(end));
}

// A client chooses its own name.
std::string listKeyUsers(const std::vector<std::string>& names) {
  std::string text;
  for (size_t i = 0; i < std::min(names.size(), kKeyUsersListedMax); ++i)
    text += (i == 0 ? "" : ", ") + printable(names[i].substr(0, kKeyUserBytesMax));
  if (names.size() <= kKeyUsersListedMax) return text;
  return fmt::format("{} and {} more", text, names.size() - kKeyUsersListedMax);
}

// "3 programs on 2 nodes: ...". Each node is named once before any is named again.
std::string describeKeyUsers(const KeyUsers& users) {
  std::set<std::string> hosts;
  std::vector<std::string> names, further;
  for (const PeerAuth* peer : users)
    (!peer->host.empty() && hosts.insert(peer->host).second ? names : further)
        .push_back(peer->describe());
  names.insert(names.end(), further.begin(), further.end());
  return counted(users.size(), "program") +
         (hosts.empty() ? "" : " on " + counted(hosts.size(), "node")) + ": " + listKeyUsers(names);
}

const char* lossWithoutKey(auth::Role role) {
  if (role == auth::Role::kServer) return "the servers that use it stop serving";
  if (role == auth::Role::kAdmin)
    return "the managers, commands and mounts that use it are refused";
  return "the calls of the mounts and programs that use it fail with EACCES";
}

std::string renewalOfKey(const std::string& name, const std::string& source) {
  return fmt::format("tfs key rotate {} --expires TIME -o FILE {}; then install the new file", name,
                     shellWord(source));
}

Severity severityOfKeyEnd(const auth::KeyInfo& key, bool isNear) {
  return isNear && !isPersonalKey(key) ? Severity::kDegraded : Severity::kNotice;
}

// Commands use an admin key without a session, and a server key's servers may be down. So these are
// named even if no program uses them now.
std::optional<DatedFinding> findKeyExpiry(const std::string& source, const ListedKey& listed,
                                          const KeyUsers& users, int64_t now) {
  const auth::KeyInfo& key = listed.key;
  if (!expiresSoon(listed, now) || now - key.expires > kKeyDay) return {};
  if (key.role == auth::Role::kClient && (users.empty() || listed.expired)) return {};
  const bool isInUse = !users.empty() && !listed.expired;
  const bool isNear = key.expires - now <= std::min(kKeyDay, lifetimeOfKey(listed) / 10);
  std::string cause =
      listed.expired ? "it has expired" : "it expires " + describeKeyEnd(key.expires, now);
  if (isInUse) cause += "; it is used by " + describeKeyUsers(users);
  return DatedFinding{{.severity = severityOfKeyEnd(key, isInUse && isNear),
                       .kind = expiryKindOf(key),
                       .target = keyTargetOf(key.role, key.name),
                       .cause = cause,
                       .effect = std::string("after its expiry, ") + lossWithoutKey(key.role),
                       .remedy = renewalOfKey(key.name, source)},
                      key.expires,
                      key.name};
}

std::optional<DatedFinding> findGraceEnd(const std::string& source, const ListedKey& listed,
                                         const KeyUsers& users, int64_t now) {
  const auth::KeyInfo& key = listed.key;
  if (users.empty() || !graceEndsSoon(listed, now)) return {};
  return DatedFinding{
      {.severity = severityOfKeyEnd(key, listed.previousUntil - now <= kGraceDegradedSeconds),
       .kind = "key_grace_ends",
       .target = "previous generation of the " + keyTargetOf(key.role, key.name),
       .cause = fmt::format("its grace period ends {}; it is used by {}",
                            describeKeyEnd(listed.previousUntil, now), describeKeyUsers(users)),
       .effect = std::string("after the grace period, ") + lossWithoutKey(key.role),
       .remedy = fmt::format("install the file of generation {} on those nodes; no restart is "
                             "needed; list them with: tfs auth status {}",
                             key.generation, shellWord(source))},
      listed.previousUntil,
      key.name};
}

// The holder of a dead key must not be able to keep the file system degraded. So a refusal counts
// only for a day after the key has ended by the clock, and not if an administrator has ended it.
DatedFinding describeRefusal(const std::string& source, const ListedKey* listed,
                             const std::vector<const RefusedPeer*>& peers, int64_t now) {
  const RefusedPeer& newest = **std::ranges::max_element(peers, {}, &RefusedPeer::generation);
  const bool isRevoked = listed != nullptr && listed->revoked != 0;
  const bool isRenewable = listed != nullptr && !isRevoked;
  int64_t end = 0;
  if (isRenewable && newest.generation >= listed->key.generation) end = listed->key.expires;
  if (isRenewable && newest.generation + 1 == listed->key.generation) end = listed->previousUntil;
  std::set<std::string> hosts;
  for (const RefusedPeer* peer : peers) hosts.insert(peer->host);
  std::string remedy = "install a valid key on those nodes, or stop the programs that use this one";
  if (isRenewable)
    remedy = listed->expired ? renewalOfKey(newest.name, source)
                             : fmt::format("install the file of generation {} on those nodes",
                                           listed->key.generation);
  return {{.severity =
               end == 0 ? Severity::kNotice : severityOfKeyEnd(listed->key, now - end <= kKeyDay),
           .kind = "key_refused",
           .target = keyTargetOf(newest.role, newest.name),
           .cause = fmt::format("MDT0000 refuses {} ({}): {}", counted(hosts.size(), "node"),
                                listKeyUsers({hosts.begin(), hosts.end()}),
                                newest.reason.substr(0, newest.reason.find(';'))),
           .effect = lossWithoutKey(newest.role),
           .remedy = remedy},
          -end,
          newest.name};
}

// The worst come first, and then the most urgent.
void addBoundedFindings(std::vector<DatedFinding> dated, const std::string& source,
                        std::vector<HealthFinding>& findings) {
  std::ranges::sort(dated, {}, [](const DatedFinding& each) {
    return std::tuple(-static_cast<int>(each.finding.severity), each.seconds,
                      std::string_view(each.finding.target));
  });
  std::vector<std::string> rest;
  for (size_t i = 0; i < dated.size(); ++i) {
    if (i < kKeyFindingsMax)
      findings.push_back(dated[i].finding);
    else
      rest.push_back(dated[i].keyName);
  }
  if (rest.empty()) return;
  const HealthFinding& first = dated[kKeyFindingsMax].finding;
  findings.push_back(
      {.severity = first.severity,
       .kind = first.kind,
       .target = "further keys",
       .cause = counted(rest.size(), "more key") + " with this finding: " + listKeyUsers(rest),
       .effect = "the programs that use a key are refused after its end",
       .remedy = fmt::format("see their times with: tfs key list {0}; and their users with: tfs "
                             "auth status --json {0}",
                             shellWord(source))});
}

// The caller has this in its own file, so it learns nothing new.
std::vector<HealthFinding> diagnoseOwnKey(const Mount& mount, int64_t now) {
  const auto key = ownKey(mount);
  if (!key || key->expires == 0) return {};
  if (key->expires - now >= (isPersonalKey(*key) ? kKeyNoticeMin : kKeyNoticeMax)) return {};
  return {{.severity = Severity::kNotice,
           .kind = expiryKindOf(*key),
           .target = keyTargetOf(key->role, key->name),
           .cause = "it expires " + describeKeyEnd(key->expires, now) + "; this command uses it",
           .effect = std::string("after its expiry, ") + lossWithoutKey(key->role),
           .remedy = "ask an administrator to run: " + renewalOfKey(key->name, mount.source)}};
}

}  // namespace

std::vector<HealthFinding> diagnoseKeys(const std::string& source, const KeyFacts& facts) {
  const int64_t now = facts.nowSeconds;
  std::map<uint64_t, KeyUsers> usersOf;
  for (const auto& peer : facts.peers) usersOf[peer.keyId].push_back(&peer);
  std::map<uint64_t, const ListedKey*> keyOf;
  std::map<std::string, std::vector<DatedFinding>> byKind;
  const auto add = [&byKind](const std::optional<DatedFinding>& found) {
    if (found) byKind[found->finding.kind].push_back(*found);
  };
  for (const auto& listed : facts.keys) {
    keyOf[listed.key.id] = &listed;
    // The generation of a session that is not connected is unknown, but none outlives the newest.
    KeyUsers newest, previous;
    if (const auto users = usersOf.find(listed.key.id); users != usersOf.end())
      for (const PeerAuth* peer : users->second)
        (peer->generation != 0 && peer->generation < listed.key.generation ? previous : newest)
            .push_back(peer);
    add(findKeyExpiry(source, listed, newest, now));
    add(findGraceEnd(source, listed, previous, now));
  }
  std::map<uint64_t, std::vector<const RefusedPeer*>> refusedOf;
  for (const auto& peer : facts.refused) refusedOf[peer.keyId].push_back(&peer);
  for (const auto& [id, peers] : refusedOf) add(describeRefusal(source, keyOf[id], peers, now));
  std::vector<HealthFinding> findings;
  for (auto& [kind, dated] : byKind) addBoundedFindings(std::move(dated), source, findings);
  return findings;
}

CheckResult checkKeys(const Mount& mount, const ClusterSurvey& survey) {
  if (survey.status.authMode == auth::Mode::kOff) return {};
  KeyFacts facts{.nowSeconds = std::time(nullptr)};
  if (auto obstacle = whyNoAdminCheck(mount, survey); !obstacle.empty())
    return {diagnoseOwnKey(mount, facts.nowSeconds), {{kKeysCheck, std::move(obstacle)}}};
  // Keys end by the clock of the servers.
  const auto* leader = survey.mdts.front().leader();
  if (leader != nullptr) facts.nowSeconds += leader->clockAheadMs.value_or(0) / 1000;
  const Mount first = leader == nullptr ? mount : mount.withServers({leader->address});
  try {
    facts.keys = KeyClient(first).list();
    facts.refused = KeyClient(first).refused();
  } catch (const Failure& error) {
    return {{}, {{kKeysCheck, error.message}}, true};
  }
  CheckResult result;
  // The list of all sessions is long, so it is fetched only when it can matter.
  if (std::ranges::any_of(facts.keys, [now = facts.nowSeconds](const ListedKey& listed) {
        return (!listed.expired && expiresSoon(listed, now)) || graceEndsSoon(listed, now);
      })) {
    auto used = surveyAuth(first);
    facts.peers = std::move(used.peers);
    // Only a leader knows the sessions.
    result.hasFailed = std::ranges::none_of(used.servers, [](const ServerAuth& server) {
      return server.mdt == 0 && server.leads && server.error.empty();
    });
    if (const auto silent = used.unreachable(); !silent.empty())
      result.unchecked.push_back({kKeysCheck, "the keys in use at " + listKeyUsers(silent)});
    else if (result.hasFailed)
      result.unchecked.push_back({kKeysCheck, "the keys in use: MDT0000 has no leader"});
  }
  result.findings = diagnoseKeys(mount.source, facts);
  return result;
}

}  // namespace trainfs::tfs
