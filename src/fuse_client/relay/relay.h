// Queries the MDS for `tfs`, on behalf of users who cannot read the mount's key. No request waits:
// a query returns a ticket, with which the caller polls for the reply. Any thread. Format and
// limits: docs/formats/mount.md.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "client/mds/mds_client.h"
#include "trainfs/result.h"

namespace trainfs::client {

// Parses VERB followed by one ".HEX" for each limit. Empty if the text has another form, or a
// number exceeds its limit.
std::vector<uint64_t> hexArguments(std::string_view text, std::string_view verb,
                                   std::initializer_list<uint64_t> limits);

class Relay {
 public:
  using Clock = std::chrono::steady_clock;
  struct Hooks {
    // As MdsClient::query. No answer may come after the relay is destroyed.
    std::function<void(ToolQuery, Answer<std::string>)> query;
    std::shared_ptr<auth::Keyring> keyring = {};  // may be null
    std::function<Clock::time_point()> now = Clock::now;
  };
  struct Caller {
    uint32_t uid = 0;  // in the user namespace of the mount, not in the caller's own
    std::function<Identity()> withGroups;
  };
  // At most `burst` queries at once, and then one for each `interval`.
  struct Rate {
    int burst;
    std::chrono::milliseconds interval;
  };

  static constexpr Rate kUserRate{64, std::chrono::milliseconds(100)};
  static constexpr Rate kTotalRate{256, std::chrono::milliseconds(20)};
  static constexpr Rate kStatusRate{20, std::chrono::seconds(1)};  // per MDT and sections
  static constexpr size_t kInFlightMax = 32, kInFlightPerUserMax = 4;
  static constexpr size_t kPageBytes = 60 * kKiB, kStoredBytesMax = 64 * kMiB;
  static constexpr std::chrono::seconds kReplyLifetime{10};

  explicit Relay(Hooks hooks) : hooks_(std::move(hooks)) {}

  // The value of the attribute "system.trainfs.relay" followed by `suffix`.
  Result<std::string> attribute(std::string_view suffix, const Caller& caller);
  // Frees the replies that have expired.
  void dropOld();

 private:
  struct Ticket {
    ToolQuery query;
    uint32_t uid = 0;  // that started it
    Clock::time_point started;
    std::optional<Result<std::string>> reply = {};
  };

  Status checkQuotaQuery(const ToolQuery& query, const Caller& caller) const;
  Result<std::string> start(const ToolQuery& query, uint32_t uid);
  void finish(uint64_t number, Result<std::string> reply);
  Result<std::string> page(uint64_t number, uint64_t offset, uint32_t uid);
  // These two need the lock.
  bool admit(const ToolQuery& query, uint32_t uid, Clock::time_point now);
  void trim(Clock::time_point now);

  const Hooks hooks_;
  std::mutex mutex_;
  std::map<uint64_t, Ticket> tickets_;  // by number, and so by age; kTotalRate bounds their count
  uint64_t lastNumber_ = 0;
  // The times at which the whole burst of a rate is available again.
  std::map<uint32_t, Clock::time_point> userRested_, statusRested_;
  Clock::time_point totalRested_;
};

}  // namespace trainfs::client
