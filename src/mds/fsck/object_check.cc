#include "mds/fsck/object_check.h"

#include <algorithm>
#include <utility>

#include "mds/cluster/reaper.h"
#include "mds/fsck/check_limits.h"
#include "mds/namespace/inode_numbers.h"
#include "mds/namespace/inodes.h"
#include "mds/session/glimpse.h"
#include "striping/layout.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::mds {
namespace {

// At once. The event loop does nothing else while it reads their records.
constexpr size_t kFilesMax = 1024;
constexpr size_t kObjectsMax = 4096;
constexpr kj::Duration kPatience = 30 * kj::SECONDS;  // with an OST's disk

// A record that cannot be read is what the check of the store tells of.
std::vector<striping::PlacedObject> objectsOf(InodeId inode, std::string_view value) {
  std::vector<striping::PlacedObject> objects;
  auto damage = kj::runCatchingExceptions([&] {
    auto record = decodeInode(inode, value);
    if (record.isRegular()) objects = striping::objectsOf(inode, decodeLayoutOf(record), true);
  });
  return damage == nullptr ? objects : std::vector<striping::PlacedObject>();
}

// Whether a file has it, there.
bool belongs(const View& view, const ObjectId& object, uint32_t ost) {
  auto record = findInode(view, object.inode);
  if (!record || !record->isRegular()) return false;
  auto objects = striping::objectsOf(object.inode, decodeLayoutOf(*record), false);
  return std::ranges::any_of(
      objects, [&](auto& placed) { return placed.object == object && placed.chain.value == ost; });
}

bool isToBeDestroyed(const View& view, const ObjectId& object) {
  return view.get(garbageKey(object.inode, object.generation)).has_value();
}

// No file has it, there, nor will any: numbers of inodes and of their layouts are used once, and a
// component's chains are chosen once. False: it may be what is left of a file.
bool isNobodys(const View& view, const ObjectId& object, uint32_t ost) {
  if (belongs(view, object, ost)) return false;
  auto record = findInode(view, object.inode);
  if (!record) return isAccountedFor(view, object.inode);
  if (!record->isRegular()) return false;
  auto layout = decodeLayoutOf(*record);
  if (object.generation != layout.generation) return object.generation < layout.generation;
  auto& components = layout.components;
  return object.component < components.size() && components[object.component].instantiated();
}

std::string describe(const ObjectId& object) {
  return fmt::format("object {} of inode {}", objectIdHex(object), object.inode.value);
}

}  // namespace

ObjectCheck::ObjectCheck(Task task, Store& store, OstTable& osts, kj::Timer& timer,
                         std::string fsname, PathOf pathOf)
    : task_(task),
      store_(store),
      osts_(osts),
      timer_(timer),
      fsname_(std::move(fsname)),
      pathOf_(std::move(pathOf)),
      mdt_(mdtIndex(*store.snapshot())),
      from_(task == Task::kFind ? inodesPrefix() : std::string()) {
  for (auto& [index, ost] : osts_.all()) left_.push_back(index);
}

kj::Promise<ObjectCheck::Found> ObjectCheck::next() {
  Found found;
  auto enough = timer_.now() + kTime;
  while (!found.end && found.problems.size() < kProblemsMax && timer_.now() < enough)
    co_await goOn(found);
  co_return found;
}

kj::Promise<void> ObjectCheck::goOn(Found& found) {
  if (!from_.empty()) {
    std::map<uint32_t, Objects> byOst;
    nextFiles(byOst);
    for (auto& [ost, objects] : byOst) co_await requireObjects(ost, objects, found);
  } else if (!left_.empty()) {
    co_await requireFiles(left_.front(), found);
    if (place_ == 0) left_.pop_front();
  }
  found.objects = seen_;
  found.end = from_.empty() && left_.empty();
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

void ObjectCheck::nextFiles(std::map<uint32_t, Objects>& byOst) {
  auto view = store_.snapshot();
  size_t files = 0, objects = 0;
  bool all = true;
  view->scan(from_, inodesPrefix(), [&](std::string_view key, std::string_view value) {
    if (files++ == kFilesMax || objects >= kObjectsMax) {
      from_ = key;
      return all = false;
    }
    for (auto& placed : objectsOf(inodeOfKey(key), value)) {
      byOst[placed.chain.value].push_back(placed.object);
      ++objects;
    }
    return true;
  });
  if (all) from_.clear();
}

kj::Promise<void> ObjectCheck::requireObjects(uint32_t ost, const Objects& objects, Found& found) {
  auto control = KJ_UNWRAP_OR(reach(ost, found), co_return);
  try {
    auto there = co_await timer_.timeoutAfter(kPatience, Glimpse::stat(control, objects));
    seen_ += there.size();
    std::vector<Glimpse::Found> lost;
    for (auto view = store_.snapshot(); auto& one : there) {  // it may have been removed meanwhile
      if ((one.exists && one.error == 0) || !belongs(*view, one.object, ost)) continue;
      lost.push_back(one);
    }
    for (auto& one : lost)
      found.problems.push_back(fmt::format(
          "{} ({}) is {} on {}", describe(one.object), co_await pathOf_(one.object.inode),
          one.error == 0 ? "missing" : "corrupt", ostName(fsname_, ost)));
  } catch (const kj::Exception& e) {
    giveUp(ost, words(e), found);
  }
}

kj::Promise<void> ObjectCheck::requireFiles(uint32_t ost, Found& found) {
  uint32_t from = std::exchange(place_, 0);
  auto control = KJ_UNWRAP_OR(reach(ost, found), co_return);
  try {
    auto request = control.listRequest();
    request.setPlace(from);
    auto list = co_await timer_.timeoutAfter(kPatience, request.send());
    Objects strays;
    {
      auto view = store_.snapshot();
      for (auto id : list.getObjects()) {
        KJ_REQUIRE(id.size() == kObjectIdBytes, "OST returned a malformed object list");
        auto object = decodeObjectId(id.begin());
        if (object.inode.birthMdt() != mdt_) continue;  // another MDT's check looks at it
        if (task_ == Task::kRemove) ++seen_;
        if (!belongs(*view, object, ost) && !isToBeDestroyed(*view, object))
          strays.push_back(object);
      }
    }
    co_await judge(std::move(strays), ost, control, found);
    place_ = list.getNext();
  } catch (const kj::Exception& e) {
    giveUp(ost, words(e), found);
  }
}

kj::Promise<void> ObjectCheck::judge(Objects strays, uint32_t ost, rpc::OssControl::Client control,
                                     Found& found) {
  auto there = co_await timer_.timeoutAfter(kPatience, Glimpse::stat(control, strays));
  Objects nobodys, unknown;
  for (auto view = store_.snapshot(); auto& one : there) {
    if (!one.exists && one.error == 0) continue;  // destroyed since it was listed
    (isNobodys(*view, one.object, ost) ? nobodys : unknown).push_back(one.object);
  }
  if (task_ == Task::kRemove) co_await Reaper::destroy(control, timer_, nobodys);
  auto tell = [&](const Objects& objects, const char* why) {
    for (auto& object : objects)
      found.problems.push_back(
          fmt::format("{} is on {}, but {}", describe(object), ostName(fsname_, ost), why));
  };
  tell(nobodys, "no file refers to it");
  if (task_ == Task::kFind) tell(unknown, "its file is unknown");
}

}  // namespace trainfs::mds
