// Who may not speak any more: fences that the MDS has set. Shared by the control thread and all
// data workers; one small lock, taken for a hello or a fence, never for a request.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <string>
#include <unordered_map>

#include "trainfs/types.h"

namespace trainfs::oss {

// The highest fenced epoch, by session.
using FencedEpochs = std::unordered_map<uint64_t, uint32_t>;

class SessionTable {
 public:
  // From now on that session is out up to that epoch.
  void fence(SessionId session, uint32_t epoch);
  // After a new connection to an MDT every session of it is checked anew. What an earlier run
  // of its MDS fenced may have been resumed since: a fence that stayed would keep that client out
  // for ever.
  void clear(uint16_t mdt);
  bool isFenced(SessionId session, uint32_t epoch) const;
  // Grows with every call of fence().
  uint64_t fenceCount() const;

 private:
  // The oldest go first: a session that is forgotten here is still refused by the MDS at its hello.
  static constexpr size_t kFencesMax = 65536;

  mutable std::mutex mutex_;
  FencedEpochs fencedEpoch_;
  uint64_t fenceCount_ = 0;
  std::deque<uint64_t> order_;
};

enum class Verdict : uint8_t {
  kValid,
  kInvalid,  // no such session, or its epoch is over
  kUnknown,  // the MDS could not be asked in time
};

// The key that a session belongs to.
struct SessionKey {
  uint64_t id = 0;     // 0: it has none
  std::string secret;  // for its grants
};

struct SessionCheck {
  Verdict verdict = Verdict::kUnknown;
  SessionKey key = {};
};

// Asks the MDS. Implemented by the control thread.
class SessionVerifier {
 public:
  // Any thread. `ost` counts the OSTs of this process. `done` is called exactly once, on any
  // thread, in bounded time. `withKey`: the connection has a key. If the session then has none,
  // the MDS has just said so.
  virtual void check(uint32_t ost, SessionId session, uint32_t epoch, bool withKey,
                     std::function<void(SessionCheck)> done) = 0;

 protected:
  ~SessionVerifier() = default;
};

}  // namespace trainfs::oss
