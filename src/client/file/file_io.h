// Builds and owns the classes that do the I/O of files. Each of them uses only those declared
// before it. Thread-safe; no call blocks. An answer runs on the thread that got the last reply,
// which is a data worker or the MDS thread, or on the caller's thread if no request was needed.
#pragma once

#include "client/file/io/early_reads.h"
#include "client/file/io/file_changes.h"
#include "client/file/io/file_handles.h"
#include "client/file/io/file_sync.h"

namespace trainfs::client {

class FileIo {
 public:
  FileIo(MdsClient& mds, DataClient& data, Inodes& inodes, Coherence& coherence,
         AppendTurns& appendTurns, Outstanding& recalls, Alarms& alarms,
         FileWrites::ForgetMode forgetMode)
      : context_{mds, data, inodes, coherence, recalls, alarms},
        writes_(context_, reports_, attributes_, restores_, layouts_, appendTurns,
                std::move(forgetMode)) {}

  const IoContext& context() const { return context_; }
  WriteBack& writeBack() { return context_.writeBack; }
  FileReports& reports() { return reports_; }
  FileAttributes& attributes() { return attributes_; }
  FileRestores& restores() { return restores_; }
  FileLayouts& layouts() { return layouts_; }
  FileSync& syncs() { return syncs_; }
  FileReads& reads() { return reads_; }
  EarlyReads& earlyReads() { return earlyReads_; }
  FileWrites& writes() { return writes_; }
  FileChanges& changes() { return changes_; }
  FileHandles& handles() { return handles_; }

 private:
  IoContext context_;
  FileReports reports_{context_};
  FileAttributes attributes_{context_, reports_};
  FileRestores restores_{context_};
  FileLayouts layouts_{context_, attributes_};
  FileSync syncs_{context_, reports_, layouts_};
  FileReads reads_{context_, attributes_, restores_, layouts_};
  EarlyReads earlyReads_{context_, restores_, reads_};
  FileWrites writes_;
  FileChanges changes_{context_, reports_, attributes_, layouts_, writes_};
  FileHandles handles_{context_, reports_, attributes_, layouts_, reads_};
};

}  // namespace trainfs::client
