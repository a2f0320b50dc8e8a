// What a file system remembers about one destination, and the lock that keeps expiry apart from the
// other uses (docs/formats/backup.md#notes). A note is an empty file, so it needs neither an OST
// nor a lock. If the notes are lost, fewer backups expire. The functions throw Failure.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "snapshot/entries.h"

namespace trainfs::tfs {

class DestinationNotes {
 public:
  enum class Kind : uint8_t {
    kAdopted,     // about the ID of a backup
    kReleased,    // likewise
    kBeforeJump,  // likewise
    kAttempt,     // about a class: it may have uploaded data that no backup has yet
    kPartial,     // about a class: its last attempt stored a partial backup
    kPrune,       // about nothing: data of forgotten backups may be left
    kPutOff,      // about nothing: expiry has found the destination in use
  };

  DestinationNotes(const Folder& work, const std::string& destination);
  ~DestinationNotes();
  DestinationNotes(const DestinationNotes&) = delete;
  DestinationNotes& operator=(const DestinationNotes&) = delete;

  bool has(Kind kind, const std::string& about = "") const;
  std::optional<int64_t> secondsOf(Kind kind) const;  // when it was first added
  std::set<std::string> all(Kind kind) const;
  void add(Kind kind, const std::set<std::string>& about) const;  // durably
  void remove(Kind kind, const std::string& about = "") const;

  // No run on any node removes backups or data while the lock is shared. Warns if it must wait.
  void lockShared(const Warn& warn) const;
  // The same for a restore or a proof, which can take long. No run waits for a reader.
  void lockForReading(const Warn& warn) const;
  // A reader that a run ignores if the destination is full.
  void lockForVerify(const Warn& warn) const;
  bool hasReaders() const;
  // Gives up the shared lock. False: another process has the lock.
  bool tryLockExclusively() const;
  void unlock() const;

 private:
  const std::string destination_;
  const Folder folder_;
  const Descriptor lock_, readers_;
};

}  // namespace trainfs::tfs
