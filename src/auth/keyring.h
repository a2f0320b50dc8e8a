// A program's own key and its copy of the policy, for one file system. It notices when the key file
// appears or is replaced, so no restart is needed. It starts no thread. Any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "auth/key_file.h"
#include "auth/key_info.h"
#include "auth/policy.h"

namespace trainfs::auth {

// The keys with which a connection was made.
struct Link {
  std::shared_ptr<const Credential> own;  // at that time, even if the connection does not use it
  PeerKey peer;                           // null: the connection is not authenticated
  std::chrono::steady_clock::time_point since = std::chrono::steady_clock::now();
};

class Keyring {
 public:
  // Which roles the program can work with.
  enum class Use : uint8_t { kServer, kMount, kAdmin, kAny };
  struct Options {
    std::string fsname;  // empty: any
    // Empty: defaultKeyFile(fsname), for kAdmin after defaultAdminKeyFile(fsname). These may be
    // missing. Without `fsname` there is no default.
    std::string file;
    Use use = Use::kAny;
  };
  // Throws Error if the file is unusable, has expired, or is for another file system or use.
  explicit Keyring(Options options);
  // With a fixed key, or with none.
  explicit Keyring(std::shared_ptr<const Credential> credential);
  ~Keyring();

  // Null: it has no key. Looks at the file at most once a second. If a new file is unusable, it
  // logs that once and keeps the old key; so it does if the file disappears.
  std::shared_ptr<const Credential> credential();
  // For the replicas of MDT0, which sign a key for themselves. It takes precedence over the file.
  void setBuiltIn(std::shared_ptr<const Credential> credential);
  // The absolute path at which the key is, or is awaited. Empty for a fixed key.
  std::string file() const;

  std::shared_ptr<const Policy> policy() const;  // never null
  // To send with a request. It is 0 again after the first key has arrived, so that the policy is
  // fetched once more over an authenticated connection.
  uint64_t policyVersion() const;
  // Takes an encoded policy if it is newer than policyVersion(). Ignores empty or malformed bytes.
  void learn(std::string_view encodedPolicy);

  // Whether a connection without a key may be made or accepted. Until a policy is known, only a
  // program that started without a key allows it. A restricted key never does.
  bool allowsPlain();
  // Why the connection must be refused or closed now. Empty: it may stay.
  std::string refusal(const Link& link);
  // The connection should be replaced soon, because this program has another key now.
  bool isOutdated(const Link& link);

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace trainfs::auth
