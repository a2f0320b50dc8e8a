// Asks the OSTs what a file that somebody is writing looks like by now. (The word is Lustre's.)
// Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <memory>
#include <optional>
#include <vector>

#include "mds/cluster/map/chain_heads.h"
#include "mds/cluster/map/cluster_map.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {

// Objects in one call to an OST.
inline constexpr size_t kStatObjectsMax = 1024;

// What the objects of a file say.
struct FileTruth {
  int error = 0;  // errno: an object cannot be looked at; the rest is what the others say
  uint64_t sizeBytes = 0;
  uint64_t usedBytes = 0;
  Time mtime;              // of the object written last; {0,0} without objects
  uint64_t settings = 0;   // Attributes::settings under which the writers wrote
  bool byWriters = false;  // who say what they have not reported, instead of the objects
  bool overtaken = false;  // by a size that others have set: the objects know it, writers the time
  std::vector<std::pair<uint8_t, uint32_t>> exists;  // (component, stripe)
  uint32_t generation = UINT32_MAX;  // of the oldest layout that a writer's `exists` refers to
};

// What a client is to see: never smaller than the record.
void mergeTruth(Node& node, const FileTruth& truth);

class Glimpse {
 public:
  Glimpse(OstTable& osts, kj::Timer& timer, const ServerOptions& options)
      : osts_(osts), timer_(timer), options_(options) {}

  // Throws OVERLOADED if a chain is down, or does not reply by the deadline. The caller may retry.
  // It asks nothing for an encoded layout, whose size and times only the record has.
  kj::Promise<FileTruth> ask(InodeId inode, Layout layout, kj::TimePoint deadline);
  // The same of the clients that write it, who know it best and answer from memory. Nothing: not
  // all of them do. What the record says is to be read after that: it has what they do not mention.
  kj::Promise<std::optional<FileTruth>> askWriters(InodeId inode,
                                                   std::vector<std::shared_ptr<Session>> writers);
  kj::TimePoint patience() const { return timer_.now() + options_.patience; }

  // Throws OVERLOADED as soon as a chain of the layout is down, and never resolves.
  kj::Promise<void> failWhenDown(Layout layout);

  struct Found {
    ObjectId object;
    int error = 0;
    bool exists = false;
    uint64_t sizeBytes = 0, usedBytes = 0;
    Time mtime;
    bool unsealed = false;  // only of a fragment
    bool lost = false;      // it exists, but the OST has none of its data
  };
  // Of one OST's objects, in the same order. Without `head`: its own replicas.
  static kj::Promise<std::vector<Found>> stat(rpc::OssControl::Client control,
                                              const std::vector<ObjectId>& objects,
                                              ChainHead head = {});

 private:
  void requireUp(ChainId chain) const;
  kj::Promise<std::vector<Found>> askChain(ChainId chain, std::vector<ObjectId> objects,
                                           kj::TimePoint deadline);

  OstTable& osts_;
  kj::Timer& timer_;
  const ServerOptions& options_;
};

}  // namespace trainfs::mds
