#include "mds/maintenance/fsck/recovery_check.h"

#include <algorithm>
#include <utility>

#include "mds/cluster/map/chain_heads.h"
#include "mds/cluster/services/reaper.h"
#include "mds/coordination/sizes/fragment_stats.h"
#include "mds/coordination/sizes/glimpse.h"
#include "mds/maintenance/fsck/check_limits.h"
#include "mds/maintenance/fsck/in_parallel.h"
#include "mds/readers/touch.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/reserved_numbers.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "protocol/group_rows.h"
#include "striping/layout.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::mds {
namespace {

constexpr size_t kComparedPerPage = 1024;  // objects

bool isKnownObject(const View& view, const ObjectId& object) {
  if (const auto file = fileOfObject(view, object)) {
    const auto components = decodeLayoutOf(*file).components;
    return object.component < components.size() && components[object.component].instantiated();
  }
  return isMoveTarget(view, object) || mayBeReserved(view, object.inode) ||
         trashKeepsObjects(view, object.inode, object.generation) ||
         view.get(garbageKey(object.inode, object.generation)) ||
         view.get(replacedKey(object.inode, object.generation));
}

}  // namespace

RecoveryCheck::RecoveryCheck(Parts parts, bool discards)
    : parts_(std::move(parts)),
      discards_(discards),
      checkpointTime_(decodeTime(parts_.store.snapshot()->get(kRecoveredAtKey).value_or(""))) {
  for (const auto& [index, ost] : parts_.osts.all())
    if (!parts_.osts.isLost(index)) left_.push_back(index);
}

kj::Promise<ObjectCheck::Found> RecoveryCheck::next() {
  ObjectCheck::Found found;
  const auto enough = parts_.timer.now() + kTime;
  while (!found.end && found.problems.size() < kProblemsMax && parts_.timer.now() < enough) {
    if (!files_.isAtEnd())
      co_await examineFiles(found.problems);
    else
      co_await examineOsts(found.problems);
    found.end = files_.isAtEnd() && left_.empty() && places_.empty();
    co_await parts_.timer.afterDelay(0 * kj::SECONDS);  // a step may have waited for nothing
  }
  found.objects = seen_;
  co_return found;
}

std::map<ChainId, RecoveryCheck::Expected> RecoveryCheck::nextFiles() {
  std::map<ChainId, Expected> byChain;
  ScanPage page({.workMax = kComparedPerPage});
  files_.advance(*parts_.store.snapshot(), page, [&](const InodeRecord& record) {
    const auto& file = record.attributes;
    if (file.links == 0) return;
    // What has been written since the recovery is no difference.
    const bool isOld = file.ctime <= checkpointTime_ || file.mtime <= checkpointTime_;
    if (file.btime > checkpointTime_ || !isOld) return;
    for (const auto& placed : striping::objectsOf(file.inode, decodeLayoutOf(record), false)) {
      byChain[placed.chain].objects.push_back(placed.object);
      byChain[placed.chain].files.emplace_back(file.inode, placed.exists);
      page.addWork(1);
    }
  });
  return byChain;
}

kj::Promise<void> RecoveryCheck::examineFiles(Lines& lines) {
  co_await parts_.readers.load([files = files_](const View& view) { touchFiles(view, files); });
  std::map<InodeId, bool> isGone;  // of the files that differ
  const auto byChain = nextFiles();
  co_await forEachInParallel(byChain, kExaminedAtOnceMax, [&](const auto& entry) {
    if (isParityGroup(entry.first)) return examineGroup(entry.first, entry.second, isGone, lines);
    return examineChain(entry.first, entry.second, isGone, lines);
  });
  for (const auto& [file, gone] : isGone) co_await add(lines, gone ? "gone" : "changed", file, 0);
}

kj::Promise<void> RecoveryCheck::examineChain(ChainId chain, const Expected& expected,
                                              std::map<InodeId, bool>& isGone, Lines& lines) {
  std::vector<Glimpse::Found> found(expected.objects.size());
  if (!isChainLost(parts_.osts, chain)) {
    const auto head = headOf(parts_.osts, chain);
    if (!head) co_return skip(lines, chain, "it is down");
    if (skipped_.contains(chain)) co_return;
    try {
      found = co_await parts_.timer.timeoutAfter(
          kOstCheckTimeout, Glimpse::stat(controlOf(parts_.osts, *head), expected.objects));
    } catch (const kj::Exception& exception) {
      co_return skip(lines, chain, words(exception));
    }
  }
  seen_ += found.size();
  for (size_t i = 0; i < found.size(); ++i) {
    const auto [file, mustExist] = expected.files[i];
    if (found[i].error != 0 || (mustExist && !found[i].exists))
      isGone[file] = true;
    else if (found[i].exists && found[i].mtime > checkpointTime_)
      isGone.try_emplace(file, false);
  }
}

// A fragment never changes, and a rebuild gives it a new mtime. So only its absence counts.
kj::Promise<void> RecoveryCheck::examineGroup(ChainId group, const Expected& expected,
                                              std::map<InodeId, bool>& isGone, Lines& lines) {
  if (skipped_.contains(group)) co_return;
  const ChainRow* present = parts_.osts.chain(group);
  if (present == nullptr) co_return skip(lines, group, "it is not in the chain table");
  const ChainRow row = *present;
  const auto members =
      co_await statFragments(parts_.osts, parts_.timer, row, expected.objects, kOstCheckTimeout);
  // The fragments that a member without a reply may have.
  const FragmentSet unknown = fragmentsAmong(row.members, [&](const ChainMember& member) {
    const auto reply = std::ranges::find(members, member.ost, &MemberFragments::ost);
    return !parts_.osts.isLost(member.ost) && (reply == members.end() || reply->found.empty());
  });
  seen_ += expected.objects.size();
  for (size_t i = 0; i < expected.objects.size(); ++i) {
    const FragmentSet fragments = fragmentsAmong(members, [i](const MemberFragments& member) {
      if (member.found.empty()) return false;
      const auto& found = member.found[i];
      return found.error == 0 && found.exists && !found.unsealed;
    });
    if (areEnoughFor(group, fragments)) continue;
    if (!areEnoughFor(group, fragments | unknown))
      isGone[expected.files[i].first] = true;
    else
      skip(lines, group, "too many of its members are down");
  }
}

kj::Promise<void> RecoveryCheck::examineOsts(Lines& lines) {
  for (; !left_.empty() && places_.size() < kExaminedAtOnceMax; left_.pop_front())
    places_[left_.front()] = 0;
  co_await forEachInParallel(places_, kExaminedAtOnceMax, [&](auto& entry) {
    return examineOst(entry.first, entry.second, lines);
  });
  std::erase_if(places_, [](const auto& entry) { return entry.second == 0; });
}

kj::Promise<void> RecoveryCheck::examineOst(uint32_t ost, uint32_t& place, Lines& lines) {
  try {
    auto control = KJ_REQUIRE_NONNULL(parts_.osts.control(ost), "it is down");
    auto request = control.listRequest();
    request.setPlace(std::exchange(place, 0));
    const auto list = co_await parts_.timer.timeoutAfter(kOstCheckTimeout, request.send());
    const uint16_t mdt = mdtIndex(*parts_.store.snapshot());
    co_await loadOwners(parts_.readers, mdt, list.getObjects());
    std::vector<ObjectId> unknown;
    {
      const auto view = parts_.store.snapshot();
      for (const auto id : list.getObjects()) {
        // NOLINTNEXTLINE(bugprone-suspicious-semicolon): it is in the macro
        KJ_REQUIRE(id.size() == kObjectIdBytes, "OST returned a malformed object list");
        const auto object = decodeObjectId(id.begin());
        if (object.inode.birthMdt() == mdt && !isKnownObject(*view, object))
          unknown.push_back(object);
      }
    }
    const auto found =
        co_await parts_.timer.timeoutAfter(kOstCheckTimeout, Glimpse::stat(control, unknown));
    for (const auto& each : found) {
      if (!each.exists) continue;  // it was garbage
      const bool hasFile = parts_.store.snapshot()->get(inodeKey(each.object.inode)).has_value();
      co_await add(lines, hasFile ? "moved" : "newer", each.object.inode, each.sizeBytes);
    }
    // A file that was written meanwhile may have taken one of them over.
    std::erase_if(unknown,
                  [&](auto& each) { return isKnownObject(*parts_.store.snapshot(), each); });
    if (discards_) co_await Reaper::setAside(control, parts_.timer, unknown);
    place = list.getNext();
  } catch (const kj::Exception& exception) {
    skip(lines, {ost}, words(exception));
  }
}

kj::Promise<void> RecoveryCheck::add(Lines& lines, const char* kind, InodeId file, uint64_t bytes) {
  std::string path;
  if (std::string_view(kind) != "newer") path = co_await parts_.pathOf(file);
  lines.push_back(fmt::format("{}\t{}\t{}\t{}", kind, file.value, bytes, path));
}

void RecoveryCheck::skip(Lines& lines, ChainId chain, const std::string& why) {
  if (skipped_.insert(chain).second)
    lines.push_back(fmt::format("skipped\t0\t0\t{}: {}", describeChain(chain), why));
}

}  // namespace trainfs::mds
