// What an OST's index records about its replicas: sets of objects for each chain
// (docs/formats/ost.md). Belongs to one data worker.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "oss/chain/resync_cursor.h"
#include "oss/loop/reactor.h"
#include "oss/store/object_index.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::oss {

enum class Mark : uint8_t {
  kObject = 'b',   // it belongs to the chain
  kOpen = 'o',     // its replicas may differ
  kOwed = 'w',     // an absent member may lack its last change, or its removal. Of a fragment: a
                   // rebuild or repair is changing it.
  kSealed = 's',   // only of a fragment: it is complete and durable, and never changes
  kDamaged = 'd',  // it may have blocks that could not be recovered, or be lost
  kServed = 'v',   // of no object; see noteServed()
  kCursor = 'r',   // of no object; see storeCursor()
};

class ChainMarks {
 public:
  static constexpr size_t kPageKeys = 1000;

  ChainMarks(Reactor& reactor, ObjectIndex& index)
      : reactor_(reactor), index_(index), reader_(index) {}

  Result<bool> has(Mark mark, ChainId chain, const ObjectId& object);
  // Whether the object belongs to some chain and is not open there. It looks at every chain.
  bool isSettled(const ObjectId& object);
  // The object of a key of the index, if the key is the object mark of a replica that is not open.
  static std::optional<ObjectId> settledObjectOf(ObjectIndex::Reader& reader, std::string key);

  struct Page {
    std::vector<ObjectId> objects;  // ascending
    std::optional<ObjectId> last;   // the page covers everything up to here; none: to the end
  };
  // Looks at up to kPageKeys marks after `after`. ObjectId{} is before all objects.
  // With `afterEpoch`, it leaves out the owed marks that were set in that epoch or before.
  Result<Page> list(Mark mark, ChainId chain, const ObjectId& after, WorkerShare share = {},
                    uint32_t afterEpoch = 0);

  // All five are durable when they return. `mayWait`: see IndexChange.
  Task<Status> open(ChainId chain, ObjectId object);
  Task<Status> settle(const ChainRow& row, ObjectId object, bool exists,
                      std::chrono::milliseconds mayWait);
  Task<Status> add(Mark mark, ChainId chain, std::span<const ObjectId> objects);
  Task<Status> erase(Mark mark, ChainId chain, std::span<const ObjectId> objects);
  Task<Status> change(ChainId chain, ObjectId object, std::vector<Mark> added,
                      std::vector<Mark> erased);
  Task<Status> setDamaged(ChainId chain, ObjectId object, bool isDamaged);

  // Records that the OST serves the chain, with its present verifier and this one of the chain.
  Task<Status> noteServed(ChainId chain, uint64_t chainVerifier);
  // Whether both verifiers are still those that were recorded.
  bool hasServed(ChainId chain, uint64_t chainVerifier);
  // Whether that verifier of the chain was recorded, with any verifier of the OST.
  bool hasServedUnder(ChainId chain, uint64_t chainVerifier);
  // Whether another verifier of the chain was recorded.
  bool hasServedEarlier(ChainId chain, uint64_t chainVerifier);

  // While the OST has a cursor of the chain, it records the epoch of each new owed mark. It erases
  // all cursors before it omits or erases an owed mark. So it can list all objects that it has
  // settled since the epoch of any cursor that it has.
  //
  // This replaces the cursors of the same member and worker, except for `kept`.
  Task<Status> storeCursor(const ChainRow& row, ResyncCursor cursor,
                           std::optional<ResyncCursor> kept);
  bool hasCursor(const ChainRow& row, const ResyncCursor& cursor);
  // Those with the row's verifier. None if the index is unreadable.
  std::vector<ResyncCursor> cursors(const ChainRow& row);
  Task<Status> eraseCursors(ChainId chain);
  // Of all chains. It blocks, so it must not run on a data worker.
  static Status eraseAllCursors(ObjectIndex& index);
  static Result<IndexChange> erasureOfAllCursors(ObjectIndex& index);

  // The chains with marks of any kind.
  static Result<std::vector<ChainId>> chains(ObjectIndex::Reader& reader);
  static Result<std::vector<ChainId>> chainsWith(Mark mark, ObjectIndex::Reader& reader);

 private:
  Task<Status> commit(IndexChange change);
  // Nothing: no verifier is recorded, or the index is unreadable.
  std::optional<bool> isServedVerifier(ChainId chain, uint64_t chainVerifier);

  Reactor& reactor_;
  ObjectIndex& index_;
  ObjectIndex::Reader reader_;
};

}  // namespace trainfs::oss
