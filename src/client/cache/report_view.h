// What this client has yet to report to the MDS about a file.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/inode.h"

namespace trainfs::client {

struct LocalUse {
  Measured measured;
  bool isSparse = false;  // the bytes on the OSTs must be added
};

// The state of a file when a report was made.
struct ReportBasis {
  uint64_t upTo = 0;        // Unreported::changes
  uint64_t takenBytes = 0;  // of the quota grant
  bool marked = false, hadChanges = false;
  Misplaced lost;  // buffered writes were lost with a session, so the size is wrong
};

class ReportView {
 public:
  explicit ReportView(Inode& inode) : inode_(inode) {}

  void noteLastReportFailed();
  ReportOp current() const;
  // Buffered writes that the report covers may have created objects since it was drawn up.
  void addCreatedObjects(ReportOp& report);
  // False: the last periodic report is still in flight.
  bool beginPeriodic();
  void endPeriodic();
  LocalUse measureLocally() const;
  // Sets `op`.
  ReportBasis beginReport(bool stillWriting, ReportOp& op);
  // See Inode::overtaken().
  bool isOvertaken() const;

 private:
  Inode& inode_;
};

}  // namespace trainfs::client
