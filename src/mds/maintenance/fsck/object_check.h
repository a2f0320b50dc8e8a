// Whether each file has its objects, and each object its file, while both go on changing. Or it
// removes the objects that are certain to be nobody's. Works while somebody waits for what it
// finds. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "mds/cluster/map/cluster_map.h"
#include "mds/readers/readers.h"
#include "mds/coordination/sizes/glimpse.h"
#include "mds/maintenance/fsck/object_lists.h"
#include "mds/state/namespace/paged_scan.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// Loads the inodes of the objects in an OST's list that were created on the MDT `mdt`.
kj::Promise<void> loadOwners(Readers& readers, uint16_t mdt, capnp::List<capnp::Data>::Reader ids);

class ObjectCheck {
 public:
  enum class Task : uint8_t { kFind, kRemove };
  // The path of a file, empty if it has none; to be found by those who read of it.
  using PathOf = std::function<kj::Promise<std::string>(InodeId)>;
  ObjectCheck(Task task, Store& store, Readers& readers, OstTable& osts, kj::Timer& timer,
              std::string fsname, PathOf pathOf);

  struct Found {
    std::vector<std::string> problems;
    uint64_t objects = 0;  // looked at, in all
    bool end = false;
  };
  // What it finds in about a second. One call at a time.
  kj::Promise<Found> next();

 private:
  using Objects = std::vector<ObjectId>;

  kj::Promise<void> goOn(Found& found);
  struct Expected {
    ObjectId object;
    bool exists = false;   // the MDT knows that it was created
    bool inFile = false;   // the file's size reaches into it
  };
  // A replicated object that the MDT knows to exist.
  struct Replicated {
    ObjectId object;
    ChainId chain;
    bool inFile = false;
    uint64_t encodedBytes = 0;  // only on a parity group: see ObjectExtent
  };
  void nextFiles(std::map<uint32_t, std::vector<Expected>>& byOst,
                 std::vector<Replicated>& replicated);
  // The objects of several pages of files, whose OSTs are queried together.
  struct Round {
    std::map<uint32_t, std::vector<Expected>> byOst;
    std::vector<Replicated> replicated;
    size_t objects = 0;

    void add(const std::map<uint32_t, std::vector<Expected>>& single,
             const std::vector<Replicated>& several);
  };
  kj::Promise<void> checkRound(Round round, Found& found);
  kj::Promise<void> requireObjects(uint32_t ost, const std::vector<Expected>& objects,
                                   Found& found);
  kj::Promise<std::string> pathOfObject(const ObjectId& object);
  kj::Promise<void> report(ObjectId object, uint32_t ost, const char* state, Found& found);
  void beginLists(Found& found);
  kj::Promise<void> requireFiles(Found& found);
  // Those that no file was found to have, by OST.
  kj::Promise<void> judgeAll(std::map<uint32_t, Objects> strays, Found& found);
  kj::Promise<void> judgeOst(uint32_t ost, const Objects& strays, Found& found);
  kj::Promise<void> judge(Objects strays, uint32_t ost, rpc::OssControl::Client control,
                          Found& found);

  // In replica_check.cc.
  struct Flaw {
    size_t position = 0;  // of the object
    std::string text;
    bool ofSize = false;
  };
  // What one OST has of the objects that are compared.
  struct Replicas {
    std::vector<size_t> positions;      // of the objects
    std::vector<Glimpse::Found> stats;  // in the same order; empty if the OST has not replied
  };
  kj::Promise<void> statReplicas(uint32_t ost, const std::vector<Replicated>& objects,
                                 Replicas& replicas, Found& found);
  kj::Promise<void> requireReplicas(std::vector<Replicated> objects, Found& found);
  kj::Promise<std::vector<Flaw>> compareReplicas(const std::vector<Replicated>& objects,
                                                 Found& found);
  kj::Promise<void> confirmFlaws(const std::vector<Replicated>& suspects, Found& found);
  void skipChain(ChainId chain, const std::string& why, Found& found);

  // In fragment_check.cc. The objects are on parity groups.
  kj::Promise<void> requireFragments(std::vector<Replicated> objects, Found& found);
  // Returns the flaws of the fragments that the serving members should have.
  kj::Promise<std::vector<Flaw>> examineFragments(const std::vector<Replicated>& objects,
                                                  Found& found);
  kj::Promise<void> reportEncoded(const Replicated& object, std::string text, Found& found);

  // Nothing: it is away, which is told once.
  kj::Maybe<rpc::OssControl::Client> reach(uint32_t ost, Found& found);
  void giveUp(uint32_t ost, const std::string& why, Found& found);

  const Task task_;
  Store& store_;
  Readers& readers_;
  OstTable& osts_;
  kj::Timer& timer_;
  const std::string fsname_;
  const PathOf pathOf_;
  const uint16_t mdt_;
  FileCursor files_;
  Round round_;
  std::deque<uint32_t> left_;  // OSTs whose lists have not begun
  ObjectLists lists_{timer_};
  std::map<uint32_t, Objects> strays_;  // by OST; not judged yet
  size_t strayCount_ = 0;
  std::deque<std::string> unreported_;  // problems that did not fit into the last reply
  std::set<uint32_t> givenUp_;  // OSTs and replicated chains
  uint64_t seen_ = 0;
};

}  // namespace trainfs::mds
