// What a replica needs of its disk: the log, and the store that is made of it. Called on the
// replica's event loop; everything is done in the order of the calls. Implemented by
// journal_writer, with a thread, and by the simulation, without.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <optional>
#include <vector>

#include "mds/replica/log/batch.h"
#include "mds/replica/log/replica_marks.h"
#include "mds/replica/log/retention.h"
#include "mds/replica/log/store_fill.h"
#include "mds/state/model/command.h"
#include "mds/state/model/log_entry.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

class ReplicaStorage {
 public:
  virtual ~ReplicaStorage() noexcept(false) = default;

  virtual Store& store() = 0;
  virtual Vote vote() = 0;
  // Durable when it returns: before it is, nobody may be told. Elections are rare.
  virtual void saveVote(const Vote& vote) = 0;
  virtual bool hasMark(ReplicaMark mark) = 0;
  virtual void setMark(ReplicaMark mark, bool isSet) = 0;  // durable when it returns

  virtual uint64_t firstIndex() = 0;  // of the log; what is before it is in the last checkpoint
  virtual uint64_t lastIndex() = 0;
  virtual std::optional<LogEntry> read(
      uint64_t index) = 0;  // nothing: it is not in the log any more
  virtual std::optional<LogEntry> head(uint64_t index) = 0;  // the same, maybe without its bytes
  virtual size_t entryBytesMax() = 0;                        // what a single one may have
  // The store as it is durable: the log can be cut behind it.
  virtual LogPrefix lastCheckpoint() = 0;
  // Others still want the log from there on: it is cut later, as long as there is room. UINT64_MAX:
  // nobody does.
  virtual void keepLogFrom(uint64_t index) = 0;
  virtual Retention retention(uint64_t fromIndex) = 0;
  // The oldest part of the log, which the checkpoint covers. Only readRange() finds its entries.
  virtual LogTerms retainedTerms() = 0;
  virtual uint64_t firstCachedIndex() = 0;  // read() needs no disk from there on
  // As SegmentLog::readRange(). It neither waits for other calls nor delays them.
  virtual kj::Promise<std::vector<LogEntry>> readRange(uint64_t firstIndex, size_t count,
                                                       size_t bytesMax) = 0;
  // The same for other work that may wait for the disk. `read` must not throw.
  virtual kj::Promise<void> readInBackground(std::function<void()> read) {
    return kj::evalLater(std::move(read));
  }

  // Once damage has stopped the replica, these two may resolve without having done anything.
  // In place of what the log has from firstIndex on. Resolves when they are durable.
  virtual kj::Promise<void> append(uint64_t firstIndex, std::vector<LogEntry> entries) = 0;
  // The same, but it need not resolve before the next reportAppends(). That can spare the event
  // loop a wake-up.
  virtual kj::Promise<void> appendQuietly(uint64_t firstIndex, std::vector<LogEntry> entries) {
    return append(firstIndex, std::move(entries));
  }
  virtual void reportAppends() {}
  // The entry at that index, which was committed; the store has those before it. `commands`: what
  // is in it, where they are known; their outcomes are returned. Waits for room, if the store is
  // full.
  virtual kj::Promise<std::vector<Applied>> apply(uint64_t index, LogEntry entry,
                                                  std::vector<Command> commands) = 0;

  // What may still be logged, as far as is known; and a closer look, after what was asked before.
  virtual Room room() = 0;
  virtual kj::Promise<void> lookForRoom() = 0;
  virtual StoreFill storeFill() { return {}; }
};

}  // namespace trainfs::mds
