// Replaces the files of a damaged replica with a copy of another replica's store. It keeps the
// replica's vote and log if it can read them. docs/design/damaged-replicas.md.
#pragma once

#include <kj/async.h>

#include <optional>
#include <string>
#include <vector>

#include "mds/replica/log/journal.h"
#include "mds/replica/log/replica_marks.h"
#include "mds/replica/raft/replica_connection.h"

namespace trainfs::mds {

class StoreRepair {
 public:
  // `directory` is the target's, whose journal must be closed. The network outlives this.
  StoreRepair(const Network& network, ReplicaIdentity identity, std::string directory,
              JournalOptions options, ReplicaGroup group);

  // Tries until the copy is ready for adoptCopy(). The damaged files stay until then.
  kj::Promise<void> run();
  // What it does or waits for, in words.
  const std::string& progress() const { return progress_; }

 private:
  struct Source {
    Member member;
    kj::Own<ReplicaConnection> connection;
  };
  struct LogTail {
    uint64_t termBefore = 0;
    std::vector<LogEntry> entries;
  };

  kj::Promise<std::optional<Source>> findSource();
  kj::Promise<void> copyFrom(Source source);
  // Nothing: this replica cannot tell what it has logged after that entry.
  std::optional<LogTail> readLogAfter(uint64_t index);
  bool mayHaveForgotten() const;
  void setProgress(std::string progress);

  const Network& network_;
  const std::string directory_, storeDirectory_;
  const JournalOptions options_;
  const ReplicaGroup group_;
  const ReplicaIdentity identity_;
  std::optional<Vote> vote_;
  std::string progress_ = "looking for a replica to copy";
};

}  // namespace trainfs::mds
