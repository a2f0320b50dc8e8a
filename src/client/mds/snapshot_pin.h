// Keeps the snapshot of a snapshot mount from being deleted, and knows whether that still holds:
// the pin ends with the session. See docs/design/snapshot-mounts.md. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "client/base/alarms.h"
#include "client/base/boot_clock.h"
#include "client/mds/mds_client.h"
#include "client/records/record_file.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

// For a successor. See records.h for the rules.
struct SnapshotRecord {
  static constexpr RecordKind kKind = RecordKind::kSnapshot;
  static constexpr uint32_t kFirstVersion = 5;

  InodeId top;
  int64_t sealedAtSeconds = 0;
  uint32_t sealedAtNanoseconds = 0, reserved = 0;
};
static_assert(sizeof(SnapshotRecord) == 24);

class SnapshotPin {
 public:
  // It continues the pin of a predecessor in `records`, which may be null.
  SnapshotPin(MdsClient& mds, Alarms& alarms, RecordFile* records);

  // Pins the top directory of a snapshot. Call it once, unless a predecessor has. The errors are
  // those of pinSnapshot in mds.capnp.
  void pin(InodeId top, Answer<Done> answer) EXCLUDES(mutex_);

  // True: the snapshot is whole now, so all that the client has learnt of it so far is right.
  bool isHeld() const { return BootClock::now() < heldUntil_.load(); }
  // Asks the MDS, and succeeds once isHeld() was true. EIO: the snapshot is lost. A success never
  // arrives inside the call.
  void confirm(Answer<Done> answer) EXCLUDES(mutex_);
  // The last reply said that it was deleted, or is out of the key's reach.
  bool isLost() const { return isLost_; }

  // The MdsEvents of the same names. A new session has no pin.
  void sessionOpened(uint16_t mdt, bool fresh) EXCLUDES(mutex_);
  void trusted(uint16_t mdt, BootClock::time_point until) EXCLUDES(mutex_);
  void denied(uint16_t mdt) EXCLUDES(mutex_);
  // Asks for the pin if the session lacks it. Call it now and then.
  void renew() EXCLUDES(mutex_);

 private:
  struct Session {
    uint64_t number = 0;  // counts those with the MDT
    BootClock::time_point trustedUntil = BootClock::time_point::min();
    bool hasPin = false;
  };

  void ask(Answer<Done> answer) EXCLUDES(mutex_);
  void noteReply(uint64_t session, const Result<Time>& sealedAt) EXCLUDES(mutex_);
  void endSession(uint16_t mdt) REQUIRES(mutex_);
  void publish() REQUIRES(mutex_);

  MdsClient& mds_;
  Alarms& alarms_;
  RecordFile* const records_;
  std::atomic<BootClock::time_point> heldUntil_{BootClock::time_point::min()};
  std::atomic<bool> isLost_{false};
  Mutex mutex_;
  InodeId top_ GUARDED_BY(mutex_);
  Time sealedAt_ GUARDED_BY(mutex_);  // zero until the first pin
  std::map<uint16_t, Session> sessions_ GUARDED_BY(mutex_);
  bool isRenewing_ GUARDED_BY(mutex_) = false;
  Recorded<SnapshotRecord> record_ GUARDED_BY(mutex_);
};

struct SnapshotMounts {
  uint32_t count = 0;
  std::vector<std::string> clients;  // of some of them
};
void listSnapshotMounts(MdsClient& mds, InodeId top, Answer<SnapshotMounts> answer);

}  // namespace trainfs::client
