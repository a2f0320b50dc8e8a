#include "gateway/users.h"

#include <arpa/inet.h>
#include <grp.h>
#include <pwd.h>

#include <algorithm>
#include <cerrno>

#include "base/loopback_name.h"
#include "gateway/request.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/values.h"

namespace trainfs::gateway {
namespace {

constexpr uint32_t kNobodyId = 65534;
constexpr size_t kNssBytesMax = 16 << 20;

// Calls one of getpwnam_r(3) and its relatives. The strings of the record point into `buffer`.
template <typename Record, typename Key>
std::optional<Record> askNss(int (*function)(Key, Record*, char*, size_t, Record**), Key key,
                             std::vector<char>& buffer) {
  Record record{};
  Record* found = nullptr;
  buffer.resize(4096);
  while (function(key, &record, buffer.data(), buffer.size(), &found) == ERANGE &&
         buffer.size() < kNssBytesMax)
    buffer.resize(buffer.size() * 4);
  return found != nullptr ? std::optional(record) : std::nullopt;
}

std::optional<uint32_t> numericId(const std::string& text) {
  const auto number = parseUnsigned(text);
  if (!number || *number >= UINT32_MAX) return std::nullopt;
  return *number;
}

// A web page can make a browser send requests to loopback under the name of its own site.
bool namesThisNode(const UserPolicy& policy, const std::string& header) {
  HostPort place;
  if (!parseHostPort(lowerCase(header), 80, place)) return false;
  return isLoopbackInUrl(place.host) || place.host == lowerCase(policy.hostName);
}

bool isTrusted(const UserPolicy& policy, const Claim& claim) {
  const auto peer = Network::parse(claim.peer);
  if (!peer) return false;
  const auto hasPeer = [&](const Network& network) { return network.contains(*peer); };
  if (std::ranges::any_of(policy.trusted, hasPeer)) return true;
  if (!hasPeer(*Network::parse("127.0.0.0/8")) && !hasPeer(*Network::parse("::1"))) return false;
  if (namesThisNode(policy, claim.host)) return true;
  if (!policy.listensOnLoopbackOnly) return false;
  throw accessDenied(
      "Use the host name localhost. For a proxy on this node, start the gateway with "
      "--trust-users-from 127.0.0.1");
}

Account accountOfRecord(const passwd& record) {
  Account account{record.pw_name, record.pw_uid, record.pw_gid};
  int count = 64;
  do {
    account.groups.resize(count);
  } while (getgrouplist(record.pw_name, record.pw_gid, account.groups.data(), &count) < 0 &&
           static_cast<size_t>(count) > account.groups.size());
  account.groups.resize(count);
  return account;
}

Account accountOfUid(uint32_t uid) {
  std::vector<char> buffer;
  const auto record = askNss(getpwuid_r, uid, buffer);
  return record ? accountOfRecord(*record) : Account{std::to_string(uid), uid, kNobodyId};
}

Account ownAccount(uint32_t uid, const std::optional<std::string>& claimed) {
  Account own = accountOfUid(uid);
  if (!claimed) return own;
  if (const auto named = findAccount(*claimed); named && named->uid == uid) return own;
  throw accessDenied("Permission denied: user " + own.name + " may not act as '" + *claimed +
                     "'; give user.name=" + own.name +
                     ", or start the gateway with --proxy-user=" + own.name);
}

}  // namespace

std::optional<Account> findAccount(const std::string& name) {
  std::vector<char> buffer;
  if (const auto record = askNss(getpwnam_r, name.c_str(), buffer)) return accountOfRecord(*record);
  const auto number = numericId(name);
  return number ? std::optional(accountOfUid(*number)) : std::nullopt;
}

std::optional<uint32_t> findGroup(const std::string& name) {
  std::vector<char> buffer;
  const auto record = askNss(getgrnam_r, name.c_str(), buffer);
  return record ? std::optional(record->gr_gid) : numericId(name);
}

const std::string& IdNames::user(uint32_t uid) {
  const auto [entry, isNew] = users_.try_emplace(uid, std::to_string(uid));
  std::vector<char> buffer;
  if (const auto record = isNew ? askNss(getpwuid_r, uid, buffer) : std::nullopt)
    entry->second = record->pw_name;
  return entry->second;
}

const std::string& IdNames::group(uint32_t gid) {
  const auto [entry, isNew] = groups_.try_emplace(gid, std::to_string(gid));
  std::vector<char> buffer;
  if (const auto record = isNew ? askNss(getgrgid_r, gid, buffer) : std::nullopt)
    entry->second = record->gr_name;
  return entry->second;
}

std::optional<Network> Network::parse(const std::string& text) {
  const size_t slash = text.find('/');
  const std::string address = text.substr(0, slash);
  const bool isV4 = address.find(':') == std::string::npos;
  Network network;
  if (inet_pton(AF_INET6, (isV4 ? "::ffff:" + address : address).c_str(), network.bytes_.data()) !=
      1)
    return std::nullopt;
  if (slash == std::string::npos) return network;
  const auto bits = parseUnsigned(text.substr(slash + 1));
  if (!bits || *bits > (isV4 ? 32 : 128)) return std::nullopt;
  network.bits_ = *bits + (isV4 ? 96 : 0);
  return network;
}

bool Network::contains(const Network& address) const {
  for (uint32_t bit = 0; bit < bits_; ++bit)
    if (((bytes_[bit / 8] ^ address.bytes_[bit / 8]) & (0x80 >> (bit % 8))) != 0) return false;
  return true;
}

Account chooseAccount(const UserPolicy& policy, const Claim& claim) {
  const bool isBelieved = isTrusted(policy, claim);
  const auto uid = isBelieved && policy.checksLocalUsers ? claim.localUid() : std::nullopt;
  if (uid && *uid != 0 && std::ranges::count(policy.proxyUids, *uid) == 0)
    return ownAccount(*uid, claim.user);
  const std::string& name = isBelieved && claim.user ? *claim.user : policy.defaultUser;
  auto account = findAccount(name);
  if (!account)
    throw accessDenied("Permission denied: the gateway's node knows no user '" + name +
                       "'; give an existing user or a numeric user ID");
  if (account->uid == 0 && !policy.allowsRoot)
    throw accessDenied(
        "Permission denied: the gateway does not act as root; give another user.name, or start "
        "the gateway with --allow-root");
  return *std::move(account);
}

}  // namespace trainfs::gateway
