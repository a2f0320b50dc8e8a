// The part of ObjectCheck that examines the fragments of encoded objects.
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "mds/cluster/map/chain_heads.h"
#include "mds/coordination/sizes/fragment_stats.h"
#include "mds/maintenance/fsck/check_limits.h"
#include "mds/maintenance/fsck/in_parallel.h"
#include "mds/maintenance/fsck/object_check.h"
#include "mds/state/namespace/shares.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::mds {

kj::Promise<void> ObjectCheck::requireFragments(std::vector<Replicated> objects, Found& found) {
  std::vector<Replicated> served;
  for (const Replicated& each : objects) {
    const ChainRow* row = osts_.chain(each.chain);
    if (row == nullptr) {
      skipChain(each.chain, "this MDT has not received it from MDT0000 yet", found);
    } else if (isDataLost(osts_, each.chain)) {
      ++seen_;
      if (each.inFile) co_await reportEncoded(each, "is lost", found);
    } else if (row->margin() < 0) {
      skipChain(each.chain, "too few of its members are serving", found);
    } else {
      served.push_back(each);
    }
  }
  seen_ += served.size();
  const auto firstFlaws = co_await examineFragments(served, found);
  std::set<size_t> positions;
  for (const Flaw& flaw : firstFlaws) positions.insert(flaw.position);

  // A member that has left its group meanwhile has deleted its fragments.
  std::vector<Replicated> suspects;
  std::map<ChainId, uint32_t> epochs;
  const auto epochOf = [this](ChainId group) {
    const ChainRow* row = osts_.chain(group);
    return row == nullptr ? 0U : row->epoch;
  };
  for (const size_t position : positions) {
    suspects.push_back(served[position]);
    epochs[served[position].chain] = epochOf(served[position].chain);
  }
  const auto flaws = co_await examineFragments(suspects, found);
  for (const Flaw& flaw : flaws) {
    const Replicated& suspect = suspects[flaw.position];
    if (epochOf(suspect.chain) == epochs[suspect.chain])
      co_await reportEncoded(suspect, flaw.text, found);
    else
      skipChain(suspect.chain, "its members changed during the check", found);
  }
}

kj::Promise<std::vector<ObjectCheck::Flaw>> ObjectCheck::examineFragments(
    const std::vector<Replicated>& objects, Found& found) {
  std::vector<Replicated> fragments;
  std::vector<size_t> owners;  // for each fragment, the position of its object
  std::map<uint32_t, Replicas> byOst;
  for (size_t i = 0; i < objects.size(); ++i) {
    const ChainRow* row = osts_.chain(objects[i].chain);
    if (row == nullptr) {
      skipChain(objects[i].chain, "it was removed during the check", found);
      continue;
    }
    for (const ChainMember& member : row->members) {
      if (!member.serves()) continue;
      byOst[member.ost].positions.push_back(fragments.size());
      fragments.push_back({.object = fragmentId(objects[i].object, member.fragment)});
      owners.push_back(i);
    }
  }
  co_await forEachInParallel(byOst, kRoundOstsMax, [&](auto& entry) {
    return statReplicas(entry.first, fragments, entry.second, found);
  });

  std::vector<Flaw> flaws;
  for (const auto& [ost, held] : byOst) {
    for (size_t i = 0; i < held.stats.size(); ++i) {
      const size_t position = owners[held.positions[i]];
      const Replicated& object = objects[position];
      const auto flaw = flawOfFragment(held.stats[i], codeOf(object.chain), object.encodedBytes);
      if (flaw.empty()) continue;
      flaws.push_back(
          {.position = position,
           .text = fmt::format("has a fragment {} that {} on {}", *fragmentOf(held.stats[i].object),
                               flaw, ostName(fsname_, ost))});
    }
  }
  co_return flaws;
}

kj::Promise<void> ObjectCheck::reportEncoded(const Replicated& object, std::string text,
                                             Found& found) {
  if (!fileOfObject(*store_.snapshot(), object.object)) co_return;  // it was removed meanwhile
  const auto path = co_await pathOfObject(object.object);
  found.problems.push_back(fmt::format("object {} of inode {} ({}) {} ({})",
                                       objectIdHex(object.object), object.object.inode.value, path,
                                       text, describeChain(object.chain)));
}

}  // namespace trainfs::mds
