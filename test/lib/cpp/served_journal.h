// An MDT's journal with all that serves it but the RPC: what was answered once is in the store when
// it has been made.
#pragma once

#include <kj/async-io.h>

#include <memory>
#include <string>

#include "lib/cpp/mem_replica.h"
#include "mds/replica/log/journal_writer.h"

namespace trainfs::mds {

class ServedJournal {
 public:
  static constexpr uint64_t kSegmentBytes = 16 * kKiB;  // of the log: it is soon used again
  static constexpr bool kElects = false;
  ServedJournal(kj::AsyncIoContext& io, const std::string& directory, const JournalOptions& options)
      : journal(Journal::open(directory, options, kOnlyReplica)),
        before_(appliedCount(*journal->store().snapshot())),
        writer_(*journal, io.unixEventPort),
        log(writer_, peers_, io.provider->getTimer(), io.provider->getTimer(),
            {.self = kOnlyReplica}) {
    while (!log.serve()) log.changed().wait(io.waitScope);
    recovered = appliedCount(*journal->store().snapshot()) - before_;
  }
  static void format(const std::string& directory, const LmdbOptions& options) {
    auto store = LmdbStore::open(directory, options);
    auto txn = store->begin();
    mds::format(*txn, "trainfs", 0, {1, 0});
    txn->commit();
  }
  Store& store() { return journal->store(); }

  std::unique_ptr<Journal> journal;

 private:
  uint64_t before_;
  JournalWriter writer_;
  NoPeers peers_;

 public:
  Replica log;
  uint64_t recovered = 0;  // commands that were in the log only
};

}  // namespace trainfs::mds
