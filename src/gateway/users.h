// Decides for which user a request acts, and translates between names and IDs. Thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace trainfs::gateway {

struct Account {
  std::string name;
  uint32_t uid = 0, gid = 0;
  std::vector<uint32_t> groups = {};
};

// By name or by number. A number that the system does not know gets the group nogroup.
std::optional<Account> findAccount(const std::string& name);
std::optional<uint32_t> findGroup(const std::string& name);

// Remembers the names of IDs for one response. An ID without a name is shown as a number.
class IdNames {
 public:
  const std::string& user(uint32_t uid);
  const std::string& group(uint32_t gid);

 private:
  std::map<uint32_t, std::string> users_, groups_;
};

// An address, or ADDRESS/BITS.
class Network {
 public:
  static std::optional<Network> parse(const std::string& text);
  bool contains(const Network& address) const;

 private:
  std::array<uint8_t, 16> bytes_{};  // IPv4 is mapped into IPv6
  uint32_t bits_ = 128;
};

struct UserPolicy {
  std::vector<Network> trusted;  // besides loopback
  std::string defaultUser = "nobody";
  bool allowsRoot = false;
  bool listensOnLoopbackOnly = true;
  std::string hostName;  // of this node
  // A process on this node acts as its own user, unless that is root or one of `proxyUids`.
  bool checksLocalUsers = false;
  std::vector<uint32_t> proxyUids;
};

struct Claim {
  std::string peer;  // its address
  std::string host;  // the Host header
  std::optional<std::string> user;
  // The owner of the client's socket, or nothing for another host. It may throw RemoteError.
  std::function<std::optional<uint32_t>()> localUid;
};

// Throws RemoteError.
Account chooseAccount(const UserPolicy& policy, const Claim& claim);

}  // namespace trainfs::gateway
