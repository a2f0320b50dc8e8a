// Reads the changelogs of all MDTs for one run of a class. The functions throw Failure.
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <vector>

#include "admin/services/changelog_client.h"
#include "backup_formats/class_state.h"

namespace trainfs::tfs {

// Each of these classes gets a changelog user on every MDT, and the users of other classes go.
void registerClasses(const Mount& mount, const std::vector<std::string>& classes);

class ChangeFeed {
 public:
  // Notes the position of each MDT. Later records are those of the run.
  ChangeFeed(const Mount& mount, const std::string& className);
  ~ChangeFeed();
  ChangeFeed(const ChangeFeed&) = delete;
  ChangeFeed& operator=(const ChangeFeed&) = delete;

  std::vector<backup::ChangeCursor> positions() const;
  // The files that were open for writing just before.
  const std::vector<InodeId>& writers() const { return writers_; }
  // Whether the records show every change since the cursors.
  bool covers(const std::vector<backup::ChangeCursor>& cursors) const;
  // Reading starts after these, which it must cover. By default it starts at the oldest record.
  void seek(const std::vector<backup::ChangeCursor>& cursors);

  // Passes all unread records on, in their order for each MDT.
  void read(const std::function<void(const Change& change, bool isOfRun)>& take);
  // A long run must read this often, or the MDTs would have to keep its records.
  bool isReadDue() const;
  // An MDT has dropped records before they were read.
  bool hasLostEarlierRecords() const { return hasLostEarlier_; }
  bool hasLostRecordsOfRun() const { return hasLostOfRun_; }

  // No destination needs the records up to the oldest of these cursors, which it must cover.
  void clear(const std::vector<std::vector<backup::ChangeCursor>>& cursors) const;

 private:
  using Clock = std::chrono::steady_clock;
  struct Log {
    ChangelogMdt mdt;
    backup::ChangeCursor position;
    uint64_t cleared = 0, read = 0;
    // It keeps the unread records of a long run, even if the MDT drops the class's user. 0: none.
    uint32_t runUser = 0;
  };

  void readLog(Log& log, const std::function<void(const Change&, bool)>& take);

  const std::string userName_;
  std::vector<Log> logs_;
  std::vector<InodeId> writers_;
  const Clock::time_point startedAt_ = Clock::now();
  Clock::time_point readAt_ = startedAt_;
  bool hasLostEarlier_ = false, hasLostOfRun_ = false;
};

}  // namespace trainfs::tfs
