// What this client has yet to report to the MDS about a file.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/inode.h"
#include "client/cache/inodes.h"

namespace trainfs::client {

struct LocalUse {
  Measured measured;
  bool isSparse = false;  // the bytes on the OSTs must be added
};

// The state of a file when a report was made.
struct ReportBasis {
  uint64_t upTo = 0;       // Unreported::changes
  uint64_t takenUpTo = 0;  // see QuotaRooms::told()
  bool marked = false, hadChanges = false, stillWriting = false;
  Misplaced lost;  // buffered writes were lost with a session, so the size is wrong
};

class ReportView : InodeView {
 public:
  explicit ReportView(Inode& inode) : InodeView(inode) {}

  void noteLastReportFailed();
  ReportOp current() const;
  // Buffered writes that the report covers may have created objects since it was drawn up.
  void addCreatedObjects(ReportOp& report);
  // False: the last periodic report is still in flight.
  bool beginPeriodic();
  void endPeriodic();
  LocalUse measureLocally() const;
  // Sets `op`.
  ReportBasis beginReport(bool stillWriting, Measured measured, ReportOp& op);
  // See InodeState::overtaken().
  bool isOvertaken() const;
  // `outcome` is a reply whose node Inodes has taken, or says that the file is gone.
  Status endReport(const ReportBasis& basis, Measured measured, const Result<Outcome>& outcome,
                   Inodes& inodes, QuotaRooms& rooms);
  // The session was evicted. Returns true if changes were unreported.
  bool loseSession(QuotaRooms& rooms);
};

}  // namespace trainfs::client
