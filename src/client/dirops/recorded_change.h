// Keeps a queued mutation in the restart records, so that a successor can send it. The
// queue that has the change guards it.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "client/records/records.h"
#include "client/records/session_work.h"
#include "trainfs/protocol/batch.h"

namespace trainfs::client {

class RecordedChange {
 public:
  // Identifies the request of a batch, which the MDS executes only once.
  struct Request {
    SessionId session;
    uint16_t slot = 0;
    uint64_t sequence = 0;
    bool operator==(const Request&) const = default;
  };

  // False: its names, or the name and the target of a symlink, are too long for a record.
  static bool fits(const BatchedChange& change) {
    const size_t otherBytes = change.keepsInode() ? sizeof(HoldRecord::Renaming) : 0;
    return change.name.size() + change.target.size() + change.newName.size() + otherBytes <=
           HoldRecord::kTextBytes;
  }

  RecordedChange() = default;
  // Records nothing without a file, or for a change that is no mutation.
  RecordedChange(RecordFile* file, const BatchedChange& change, uint64_t number);
  explicit RecordedChange(Recorded<HoldRecord> inherited) : record_(std::move(inherited)) {}

  void noteSent(const Request& request);
  void noteUnsent();

  // Only for an inherited one.
  BatchedChange change() const;
  std::optional<Request> request() const;

 private:
  // Reports and releases are not recorded. This makes a successor recover the size of a new file,
  // and release it.
  Recorded<ChangeRecord> created_;
  Recorded<HoldRecord> record_;
};

}  // namespace trainfs::client
