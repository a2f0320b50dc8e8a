// The part of ObjectCheck that compares the replicas of objects that must exist.
#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "mds/cluster/map/chain_heads.h"
#include "mds/coordination/sizes/glimpse.h"
#include "mds/maintenance/fsck/check_limits.h"
#include "mds/maintenance/fsck/in_parallel.h"
#include "mds/maintenance/fsck/object_check.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/shares.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::mds {
namespace {

// The state of an object's file. Replica sizes are comparable only while it stays the same.
struct FileState {
  bool hasObject = false;
  bool busy = false;  // it is being written or truncated
  Time ctime;
  uint64_t sizeBytes = 0;
  friend bool operator==(const FileState&, const FileState&) = default;
};

FileState fileStateOf(const View& view, const ObjectId& object) {
  const auto record = fileOfObject(view, object);
  if (!record) return {};
  return {.hasObject = true,
          .busy = !sessionsOf(view, Relation::kWriter, object.inode).empty() ||
                  truncating(view, object.inode),
          .ctime = record->attributes.ctime,
          .sizeBytes = record->attributes.sizeBytes};
}

std::string replicaProblem(const ObjectId& object, const std::string& path, ChainId chain,
                           const std::string& text) {
  return fmt::format("object {} of inode {} ({}) {} ({})", objectIdHex(object), object.inode.value,
                     path, text, describeChain(chain));
}

}  // namespace

void ObjectCheck::skipChain(ChainId chain, const std::string& why, Found& found) {
  if (givenUp_.insert(chain.value).second)
    found.problems.push_back(fmt::format("{} could not be checked: {}", describeChain(chain), why));
}

kj::Promise<void> ObjectCheck::requireReplicas(std::vector<Replicated> objects, Found& found) {
  std::vector<Replicated> served;
  for (const auto& each : objects) {
    const ChainRow* row = osts_.chain(each.chain);
    if (row == nullptr) {
      skipChain(each.chain, "this MDT has not received it from MDT0000 yet", found);
    } else if (isChainLost(osts_, each.chain)) {
      ++seen_;
      if (!each.inFile || !fileStateOf(*store_.snapshot(), each.object).hasObject) continue;
      const auto path = co_await pathOfObject(each.object);
      found.problems.push_back(replicaProblem(each.object, path, each.chain, "is lost"));
    } else if (row->head() == nullptr) {
      skipChain(each.chain, "none of its members is serving", found);
    } else {
      served.push_back(each);
    }
  }
  seen_ += served.size();
  const auto flaws = co_await compareReplicas(served, found);
  std::set<size_t> positions;
  for (const Flaw& flaw : flaws) positions.insert(flaw.position);
  // By chain, in parts that take one request: each has its own timeout.
  std::map<std::pair<uint32_t, size_t>, std::vector<Replicated>> suspects;
  std::map<uint32_t, size_t> counts;
  for (size_t position : positions) {
    const uint32_t chain = served[position].chain.value;
    suspects[{chain, counts[chain]++ / kStatObjectsMax}].push_back(served[position]);
  }
  co_await forEachInParallel(suspects, kExaminedAtOnceMax,
                             [&](const auto& entry) { return confirmFlaws(entry.second, found); });
}

kj::Promise<void> ObjectCheck::statReplicas(uint32_t ost, const std::vector<Replicated>& objects,
                                            Replicas& replicas, Found& found) {
  auto control = KJ_UNWRAP_OR(reach(ost, found), co_return);
  try {
    while (replicas.stats.size() < replicas.positions.size()) {
      const size_t begin = replicas.stats.size();
      Objects ids(std::min(kStatObjectsMax, replicas.positions.size() - begin));
      for (size_t i = 0; i < ids.size(); ++i)
        ids[i] = objects[replicas.positions[begin + i]].object;
      const auto stats =
          co_await timer_.timeoutAfter(kOstCheckTimeout, Glimpse::stat(control, ids));
      replicas.stats.insert(replicas.stats.end(), stats.begin(), stats.end());
    }
  } catch (const kj::Exception& e) {
    replicas.stats.clear();
    giveUp(ost, words(e), found);
  }
}

// Asks every serving member for its own replicas. Writes and destroys in flight also cause flaws.
kj::Promise<std::vector<ObjectCheck::Flaw>> ObjectCheck::compareReplicas(
    const std::vector<Replicated>& objects, Found& found) {
  std::map<uint32_t, Replicas> byOst;
  for (size_t i = 0; i < objects.size(); ++i) {
    const ChainRow* row = osts_.chain(objects[i].chain);
    if (row == nullptr) {
      skipChain(objects[i].chain, "it was removed during the check", found);
      continue;
    }
    for (const ChainMember& member : row->members)
      if (member.serves()) byOst[member.ost].positions.push_back(i);
  }
  co_await forEachInParallel(byOst, kRoundOstsMax, [&](auto& entry) {
    return statReplicas(entry.first, objects, entry.second, found);
  });

  std::vector<Flaw> flaws;
  std::vector<std::optional<std::pair<uint32_t, uint64_t>>> firstSizes(
      objects.size());  // OST, size
  for (const auto& [ost, replicas] : byOst) {
    const auto& positions = replicas.positions;
    const auto name = ostName(fsname_, ost);
    for (size_t i = 0; i < replicas.stats.size(); ++i) {
      const auto& replica = replicas.stats[i];
      if (replica.error != 0 || !replica.exists || replica.lost) {
        const char* state = replica.lost ? "lost" : "missing";
        if (replica.error != 0) state = "corrupt";
        flaws.push_back({positions[i], fmt::format("is {} on {}", state, name)});
        continue;
      }
      const auto first = firstSizes[positions[i]].value_or(std::pair(ost, replica.sizeBytes));
      firstSizes[positions[i]] = first;
      if (first.second == replica.sizeBytes) continue;
      flaws.push_back({positions[i],
                       fmt::format("has {} bytes on {} but {} on {}", first.second,
                                   ostName(fsname_, first.first), replica.sizeBytes, name),
                       true});
    }
  }
  co_return flaws;
}

// Reports the flaws that remain after the head has finished or reconciled what was in flight. All
// suspects are on one chain.
kj::Promise<void> ObjectCheck::confirmFlaws(const std::vector<Replicated>& suspects, Found& found) {
  const ChainId chain = suspects.front().chain;
  if (givenUp_.contains(chain.value)) co_return;
  const auto head = headOf(osts_, chain);
  if (!head) co_return skipChain(chain, "its head is down", found);
  Objects ids;
  std::vector<FileState> before;
  for (const auto& suspect : suspects) {
    ids.push_back(suspect.object);
    before.push_back(fileStateOf(*store_.snapshot(), suspect.object));
  }
  try {
    auto call = whileHead(osts_, *head, Glimpse::stat(controlOf(osts_, *head), ids, *head));
    co_await timer_.timeoutAfter(kOstCheckTimeout, kj::mv(call));
  } catch (const kj::Exception& e) {
    co_return skipChain(chain, words(e), found);
  }
  const auto flaws = co_await compareReplicas(suspects, found);
  if (headOf(osts_, chain) != head)
    co_return skipChain(chain, "its members changed during the check", found);
  for (const Flaw& flaw : flaws) {
    const ObjectId object = ids[flaw.position];
    const auto state = fileStateOf(*store_.snapshot(), object);
    if (!state.hasObject) continue;
    if (flaw.ofSize && (state.busy || state != before[flaw.position])) continue;
    const auto path = co_await pathOfObject(object);
    found.problems.push_back(replicaProblem(object, path, chain, flaw.text));
  }
}

}  // namespace trainfs::mds
