// Reports to the MDS what this client has written: size, mtime, new objects and allocated bytes.
// The inode collects these until fsync, the last close, a recall or the periodic report. The
// replies carry the quota grants, which this class owns. Thread-safe.
#pragma once

#include "client/file/io/io_context.h"

namespace trainfs::client {

class FileReports {
 public:
  explicit FileReports(IoContext& io) : io_(io) {}

  // The reports of an inode go one after another, unless they are urgent.
  void report(InodePtr inode, Answer<Done> answer) {
    reportInTurn(inode, {}, false, std::move(answer));
  }
  auto report(const InodePtr& inode) {
    return awaitCallback<Status>([this, inode](auto done) { report(inode, std::move(done)); });
  }
  // Also if nothing was written: the reply has the quota grant.
  void reportAlways(const InodePtr& inode, Answer<Done> answer) {
    reportInTurn(inode, {}, true, std::move(answer));
  }
  void reportUrgently(InodePtr inode, Answer<Done> answer) {
    send(inode, true, {}, MdsClient::Urgency::kUrgent, std::move(answer));
  }
  // The periodic report. It is skipped while the last one is in flight, so that they do not pile
  // up while the MDS is down.
  void reportInPassing(const InodePtr& inode);
  // Runs `done` after an urgent report, or without it if buffered writes are stuck.
  void reportForRecall(const InodePtr& inode, std::function<void()> done);
  // Reports any number of files: as reportForRecall(), or as reportUrgently().
  enum class Reason : uint8_t { kRecall, kUnmount };
  void reportAll(std::vector<InodePtr> files, Reason reason, std::function<void()> done);
  // Runs `next` after a report, with exclusive access to the inode until it drops the pass.
  void exclusivelyReported(InodePtr inode, std::function<void(Status, Pass)> next);
  // Unless the report is urgent, the caller holds a pass of Inode::syncs until the answer.
  void send(const InodePtr& inode, bool stillWriting, Measured measured, MdsClient::Urgency urgency,
            Answer<Done> answer);
  // Finds the allocated bytes: from the size if the file can have no hole, else from the OSTs.
  void measure(const InodePtr& inode, std::function<void(Measured)> next);
  // The session was evicted, and a new one was given Inodes::openFiles. Other clients may not see
  // the writes that were unreported.
  void loseUnreported(uint16_t mdt);

  // Charges a write to the quota grant.
  QuotaRooms::Verdict takeRoom(Inode& inode, FileRange range, QuotaRooms::Claim& claim);
  // Reports all files of the same owners, so that the last reply has the current grant.
  void reportForRoom(const InodePtr& inode, Answer<Done> answer);
  auto reportForRoom(const InodePtr& inode) {
    return awaitCallback<Status>(
        [this, inode](auto done) { reportForRoom(inode, std::move(done)); });
  }
  QuotaRooms& rooms() { return rooms_; }

  // Makes other clients invalidate their cached pages of the file.
  void tellPages(const InodePtr& inode, Answer<Done> answer);
  auto tellPages(const InodePtr& inode) {
    return awaitCallback<Status>([this, inode](auto done) { tellPages(inode, std::move(done)); });
  }
  // The same after a write. `grownBytes`: where it ends if it may have extended the file, else 0.
  // The caller must not have access to the inode: the other clients may have to wait for that.
  void tellOthers(const InodePtr& inode, Result<size_t> written, uint64_t grownBytes,
                  Answer<size_t> answer);

 private:
  // `always`: also if nothing was written.
  void reportInTurn(const InodePtr& inode, Measured measured, bool always, Answer<Done> answer);
  void reportWithUse(const InodePtr& inode, bool always, Answer<Done> answer);

  IoContext& io_;
  QuotaRooms rooms_;
};

}  // namespace trainfs::client
