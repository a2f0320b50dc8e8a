#include "mds/maintenance/fsck/object_check.h"

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

#include "mds/cluster/services/reaper.h"
#include "mds/maintenance/fsck/check_limits.h"
#include "mds/maintenance/fsck/in_parallel.h"
#include "mds/readers/touch.h"
#include "mds/state/namespace/inode_numbers.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/reserved_numbers.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "striping/encoding.h"
#include "striping/layout.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::mds {
namespace {

constexpr size_t kCheckedPerPage = 4096;  // objects
// For a new row to reach this MDT, and for a former member to delete its replicas.
constexpr kj::Duration kChainGrace = 1 * kj::SECONDS;

// The chain on which a file has the object; nothing if no file has it. A parity group has only
// fragments, and another chain has none.
std::optional<ChainId> chainOfObject(const View& view, const ObjectId& object) {
  const auto record = fileOfObject(view, object);
  if (!record) return std::nullopt;
  const auto layout = decodeLayoutOf(*record);
  if (object.component >= layout.components.size()) return std::nullopt;
  const auto& chains = layout.components[object.component].chains;
  const uint32_t stripe = wholeObject(object).stripe;
  if (stripe >= chains.size()) return std::nullopt;
  const ChainId chain = chains[stripe];
  const auto fragment = fragmentOf(object);
  const bool fits = fragment ? *fragment < codeOf(chain).fragments() : !isParityGroup(chain);
  return fits ? std::optional(chain) : std::nullopt;
}

// Whether a file has it, there.
bool belongs(const View& view, const OstTable& osts, const ObjectId& object, uint32_t ost) {
  const auto chain = chainOfObject(view, object);
  if (!chain || !isReplicated(*chain)) return chain == ChainId{ost};
  const ChainRow* row = osts.chain(*chain);
  if (row == nullptr) return false;
  const ChainMember* member = row->find(ost);
  return (member != nullptr && (!row->isGroup() || fragmentOf(object) == member->fragment)) ||
         std::ranges::count(row->former, ost) != 0;
}

// Such an OST still has replicas that its chains have destroyed without it. A parity group keeps the
// garbage record until every member has destroyed its fragments.
bool isCatchingUp(const OstTable& osts, uint32_t ost) {
  return std::ranges::any_of(osts.map().chains, [&](const ChainRow& row) {
    const ChainMember* member = row.find(ost);
    return member != nullptr && !row.isGroup() && !member->serves() && !member->leaving &&
           row.head() != nullptr;
  });
}

bool isToBeDestroyed(const View& view, const ObjectId& object) {
  return view.get(garbageKey(object.inode, object.generation)) ||
         view.get(replacedKey(object.inode, object.generation));
}

// A client may have written it for a file whose create is still on its way.
// Or a mover has, for a layout that is not installed yet.
// Or the trash keeps it, and a restored file may get it.
bool isReserved(const View& view, const ObjectId& object) {
  if (isMoveTarget(view, object) || isOnlyInTrash(view, object)) return true;
  return mayBeReserved(view, object.inode);
}

// No file has it, there, nor will any: numbers of inodes and of their layouts are used once, and a
// component's chains are chosen once. False: it may be what is left of a file.
bool isNobodys(const View& view, const ObjectId& object, uint32_t ost) {
  if (const auto chain = chainOfObject(view, object))
    return !isReplicated(*chain) && chain->value != ost;
  auto record = findInode(view, object.inode);
  if (!record) return isAccountedFor(view, object.inode);
  if (!record->isRegular()) return false;
  auto layout = decodeLayoutOf(*record);
  if (object.generation != layout.generation || layout.source != kNoInode)
    return object.generation < nextGeneration(view, object.inode, layout.generation);
  auto& components = layout.components;
  return object.component < components.size() && components[object.component].instantiated();
}

// Null if the object is as it should be.
const char* problemOf(rpc::ObjectStat::Reader stat, bool mustExist) {
  if (stat.getError() != 0) return "corrupt";
  if (stat.getLost()) return "lost";
  return mustExist && !stat.getExists() ? "missing" : nullptr;
}

std::string describe(const ObjectId& object) {
  return fmt::format("object {} of inode {}", objectIdHex(object), object.inode.value);
}

}  // namespace

kj::Promise<void> loadOwners(Readers& readers, uint16_t mdt, capnp::List<capnp::Data>::Reader ids) {
  std::vector<ObjectId> objects;
  for (const auto id : ids) {
    if (id.size() != kObjectIdBytes) continue;
    const auto object = decodeObjectId(id.begin());
    if (object.inode.birthMdt() == mdt) objects.push_back(object);
  }
  return readers.load([all = std::move(objects)](const View& view) { touchOwners(view, all); });
}

ObjectCheck::ObjectCheck(Task task, Store& store, Readers& readers, OstTable& osts,
                         kj::Timer& timer, std::string fsname, PathOf pathOf)
    : task_(task),
      store_(store),
      readers_(readers),
      osts_(osts),
      timer_(timer),
      fsname_(std::move(fsname)),
      pathOf_(std::move(pathOf)),
      mdt_(mdtIndex(*store.snapshot())),
      files_(task == Task::kFind ? FileCursor() : FileCursor::atEnd()) {
  for (auto& [index, ost] : osts_.all()) left_.push_back(index);
}

kj::Promise<ObjectCheck::Found> ObjectCheck::next() {
  Found found;
  auto enough = timer_.now() + kTime;
  // After a failover, an OST that has yet to find the new leader is not down.
  const auto isAwaited = [](const auto& entry) { return entry.second.awaited; };
  while (std::ranges::any_of(osts_.all(), isAwaited) && timer_.now() < enough)
    co_await osts_.changed().exclusiveJoin(timer_.atTime(enough));
  while (!found.end && unreported_.size() + found.problems.size() < kProblemsMax &&
         timer_.now() < enough)
    co_await goOn(found);
  for (auto& problem : std::exchange(found.problems, {})) unreported_.push_back(std::move(problem));
  for (; !unreported_.empty() && found.problems.size() < kProblemsMax; unreported_.pop_front())
    found.problems.push_back(std::move(unreported_.front()));
  found.objects = seen_;
  found.end = found.end && unreported_.empty();
  co_return found;
}

kj::Promise<void> ObjectCheck::goOn(Found& found) {
  if (!files_.isAtEnd()) {
    std::map<uint32_t, std::vector<Expected>> byOst;
    std::vector<Replicated> replicated;
    co_await readers_.load([files = files_](const View& view) { touchFiles(view, files); });
    nextFiles(byOst, replicated);
    round_.add(byOst, replicated);
    const size_t enough = std::min(kRoundObjectsMax, kRoundObjectsPerOst * osts_.all().size());
    if (files_.isAtEnd() || round_.objects >= enough)
      co_await checkRound(std::exchange(round_, {}), found);
    co_return;
  }
  beginLists(found);
  found.end = lists_.isEmpty();
  if (!found.end) co_await requireFiles(found);
  if (found.end || strayCount_ >= kRoundObjectsMax) {
    strayCount_ = 0;
    co_await judgeAll(std::exchange(strays_, {}), found);
  }
}

void ObjectCheck::Round::add(const std::map<uint32_t, std::vector<Expected>>& single,
                             const std::vector<Replicated>& several) {
  for (const auto& [ost, more] : single) {
    byOst[ost].insert(byOst[ost].end(), more.begin(), more.end());
    objects += more.size();
  }
  replicated.insert(replicated.end(), several.begin(), several.end());
  objects += several.size();
}

kj::Promise<void> ObjectCheck::checkRound(Round round, Found& found) {
  co_await forEachInParallel(round.byOst, kRoundOstsMax, [&](const auto& entry) {
    return requireObjects(entry.first, entry.second, found);
  });
  std::vector<Replicated> copied, encoded;
  for (const Replicated& each : round.replicated)
    (isParityGroup(each.chain) ? encoded : copied).push_back(each);
  co_await requireReplicas(std::move(copied), found);
  co_await requireFragments(std::move(encoded), found);
}

void ObjectCheck::giveUp(uint32_t ost, const std::string& why, Found& found) {
  if (givenUp_.insert(ost).second)
    found.problems.push_back(
        fmt::format("{} could not be checked: {}", ostName(fsname_, ost), why));
}

kj::Maybe<rpc::OssControl::Client> ObjectCheck::reach(uint32_t ost, Found& found) {
  if (givenUp_.contains(ost)) return nullptr;
  auto control = osts_.control(ost);
  if (control == nullptr) giveUp(ost, "it is down", found);
  return control;
}

void ObjectCheck::nextFiles(std::map<uint32_t, std::vector<Expected>>& byOst,
                            std::vector<Replicated>& replicated) {
  auto view = store_.snapshot();
  // On these OSTs an object can be lost although the MDT never learned that it exists.
  std::set<uint32_t> everLost;
  for (auto& target : osts_.config().lostTargets) everLost.insert(target.index);
  ScanPage page({.workMax = kCheckedPerPage, .skipsCorrupt = true});
  files_.advance(*view, page, [&](const InodeRecord& record) {
    const InodeId inode = record.attributes.inode;
    auto layout = decodeLayoutOf(record);
    if (isFurtherHolder(*view, inode, layout)) return;
    for (auto& [object, chain, exists] : striping::objectsOf(inode, layout, false)) {
      if (!exists && !everLost.contains(chain.value)) continue;
      auto fileBytes = record.attributes.sizeBytes;
      auto size = striping::objectSize(layout, object.component, object.stripe, fileBytes);
      if (isReplicated(chain))
        replicated.push_back(
            {object, chain, size != 0, striping::encodedObjectBytes(layout, object)});
      else
        byOst[chain.value].push_back({object, exists, size != 0});
      page.addWork(1);
    }
  });
}

kj::Promise<std::string> ObjectCheck::pathOfObject(const ObjectId& object) {
  const auto file = fileOfObject(*store_.snapshot(), object);
  return pathOf_(file ? file->attributes.inode : object.inode);
}

kj::Promise<void> ObjectCheck::report(ObjectId object, uint32_t ost, const char* state,
                                      Found& found) {
  if (!belongs(*store_.snapshot(), osts_, object, ost)) co_return;  // it was removed meanwhile
  auto path = co_await pathOfObject(object);
  found.problems.push_back(
      fmt::format("{} ({}) is {} on {}", describe(object), path, state, ostName(fsname_, ost)));
}

kj::Promise<void> ObjectCheck::requireObjects(uint32_t ost, const std::vector<Expected>& objects,
                                              Found& found) {
  if (osts_.isLost(ost)) {
    seen_ += objects.size();
    for (auto& expected : objects)
      if (expected.exists && expected.inFile)
        co_await report(expected.object, ost, "lost", found);
    co_return;
  }
  auto control = KJ_UNWRAP_OR(reach(ost, found), co_return);
  try {
    for (size_t begin = 0; begin < objects.size(); begin += kStatObjectsMax) {
      size_t count = std::min(kStatObjectsMax, objects.size() - begin);
      auto part = std::span(objects).subspan(begin, count);
      auto request = control.statRequest();
      auto list = request.initObjects(part.size());
      for (size_t i = 0; i < part.size(); ++i) {
        auto id = encodeObjectId(part[i].object);
        list.set(i, kj::arrayPtr(id.data(), id.size()));
      }
      auto reply = co_await timer_.timeoutAfter(kOstCheckTimeout, request.send());
      // Once: each access to a list counts in full against the limit on a message's size.
      const auto results = reply.getResults();
      KJ_REQUIRE(results.size() == part.size(), "OST reply has the wrong number of objects");
      seen_ += part.size();
      for (size_t i = 0; i < part.size(); ++i) {
        const char* problem = problemOf(results[i], part[i].exists);
        if (problem != nullptr) co_await report(part[i].object, ost, problem, found);
      }
    }
  } catch (const kj::Exception& e) {
    giveUp(ost, words(e), found);
  }
}

void ObjectCheck::beginLists(Found& found) {
  for (; !left_.empty() && !lists_.isFull(); left_.pop_front()) {
    const uint32_t ost = left_.front();
    if (osts_.isLost(ost)) continue;
    lists_.add(ost, KJ_UNWRAP_OR(reach(ost, found), continue));
  }
}

kj::Promise<void> ObjectCheck::requireFiles(Found& found) {
  const uint32_t ost = lists_.nextOst();
  try {
    auto list = co_await lists_.take();
    co_await loadOwners(readers_, mdt_, list.getObjects());
    Objects strays;
    {
      auto view = store_.snapshot();
      for (auto id : list.getObjects()) {
        KJ_REQUIRE(id.size() == kObjectIdBytes, "OST returned a malformed object list");
        auto object = decodeObjectId(id.begin());
        if (object.inode.birthMdt() != mdt_) continue;  // another MDT's check looks at it
        if (task_ == Task::kRemove) ++seen_;
        if (!belongs(*view, osts_, object, ost) && !isToBeDestroyed(*view, object) &&
            !isReserved(*view, object))
          strays.push_back(object);
      }
    }
    if (strays.empty()) co_return;
    strays_[ost].insert(strays_[ost].end(), strays.begin(), strays.end());
    strayCount_ += strays.size();
  } catch (const kj::Exception& e) {
    giveUp(ost, words(e), found);
  }
}

kj::Promise<void> ObjectCheck::judgeAll(std::map<uint32_t, Objects> strays, Found& found) {
  if (!strays.empty() && !osts_.map().chains.empty()) co_await timer_.afterDelay(kChainGrace);
  co_await forEachInParallel(strays, kExaminedAtOnceMax, [&](const auto& entry) {
    return judgeOst(entry.first, entry.second, found);
  });
}

kj::Promise<void> ObjectCheck::judgeOst(uint32_t ost, const Objects& strays, Found& found) {
  try {
    for (size_t begin = 0; begin < strays.size() && !osts_.isLost(ost); begin += kStatObjectsMax) {
      auto control = KJ_UNWRAP_OR(reach(ost, found), co_return);
      const size_t count = std::min(kStatObjectsMax, strays.size() - begin);
      const auto part = std::span(strays).subspan(begin, count);
      co_await judge(Objects(part.begin(), part.end()), ost, control, found);
    }
  } catch (const kj::Exception& e) {
    giveUp(ost, words(e), found);
  }
}

kj::Promise<void> ObjectCheck::judge(Objects strays, uint32_t ost, rpc::OssControl::Client control,
                                     Found& found) {
  auto there = co_await timer_.timeoutAfter(kOstCheckTimeout, Glimpse::stat(control, strays));
  Objects nobodys, unknown;
  for (auto view = store_.snapshot(); auto& one : there) {
    if (!one.exists && one.error == 0) continue;  // destroyed since it was listed
    if (isToBeDestroyed(*view, one.object)) continue;  // a recovery checkpoint may need it
    // The list may be hours old.
    if (belongs(*view, osts_, one.object, ost) || isReserved(*view, one.object)) continue;
    const auto chain = chainOfObject(*view, one.object);
    if (!chain || !isReplicated(*chain)) {
      (isNobodys(*view, one.object, ost) ? nobodys : unknown).push_back(one.object);
    } else if (osts_.chain(*chain) == nullptr) {
      if (task_ == Task::kFind)
        skipChain(*chain, "this MDT has not received it from MDT0000 yet", found);
    } else if (task_ == Task::kFind && isParityGroup(*chain)) {
      found.problems.push_back(fmt::format("{} is on {}, which does not hold fragment {} of its {}",
                                           describe(one.object), ostName(fsname_, ost),
                                           *fragmentOf(one.object), describeChain(*chain)));
    } else if (task_ == Task::kFind) {
      found.problems.push_back(fmt::format("{} is on {}, which is not a member of its {}",
                                           describe(one.object), ostName(fsname_, ost),
                                           describeChain(*chain)));
    }
  }
  if (!nobodys.empty() && isCatchingUp(osts_, ost)) {
    giveUp(ost, "it is catching up with its chains; check again when they are healthy", found);
    co_return;
  }
  if (task_ == Task::kRemove) co_await Reaper::setAside(control, timer_, nobodys);
  auto tell = [&](const Objects& objects, const char* why) {
    for (auto& object : objects)
      found.problems.push_back(
          fmt::format("{} is on {}, but {}", describe(object), ostName(fsname_, ost), why));
  };
  tell(nobodys, "no file refers to it");
  if (task_ == Task::kFind) tell(unknown, "its file is unknown");
}

}  // namespace trainfs::mds
