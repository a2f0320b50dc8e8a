#include "mds/maintenance/fsck/name_check.h"

#include <algorithm>
#include <utility>

#include "mds/maintenance/fsck/check_limits.h"
#include "mds/readers/touch.h"
#include "mds/state/namespace/directory.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

// At once. The event loop does nothing else while it reads them.
constexpr size_t kRecordsMax = 4096;
// What is wrong only for a moment is under way.
constexpr int kLooks = 5;
constexpr kj::Duration kLookAgainAfter = 200 * kj::MILLISECONDS;
// What others are changing is to be mended a little later, or left.
constexpr int kTries = 10;
constexpr kj::Duration kTryAgainAfter = 100 * kj::MILLISECONDS;

}  // namespace

NameCheck::NameCheck(Task task, const Parts& parts)
    : task_(task), parts_(parts), mdt_(mdtIndex(*parts.store.snapshot())), from_("D") {}

kj::Promise<NameCheck::Found> NameCheck::next() {
  Found found;
  auto enough = parts_.timer.now() + kTime;
  while (!found.end && found.problems.size() < kProblemsMax && parts_.timer.now() < enough)
    co_await goOn(found);
  co_return found;
}

kj::Promise<void> NameCheck::goOn(Found& found) {
  if (singles_.empty()) {
    co_await parts_.readers.load(
        [from = from_](const View& view) { touchRecords(view, from, kRecordsMax); });
    for (auto& [mdt, names] : nextNames()) co_await require(mdt, std::move(names), found);
  } else {
    auto inode = singles_.back();
    singles_.pop_back();
    co_await requireAgreement(inode, found);
  }
  found.names = seen_;
  found.end = from_.empty() && singles_.empty();
}

NameCheck::Names NameCheck::nextNames() {
  Names names;
  auto view = parts_.store.snapshot();
  size_t records = 0;
  std::string next;
  view->scan(from_, "", [&](std::string_view key, std::string_view value) {
    bool enough = records++ == kRecordsMax || key[0] > 'L';
    if (enough && key[0] <= 'L') next = key;
    if (enough) return false;
    // A record that cannot be read is what the check of the store tells of.
    (void)kj::runCatchingExceptions([&] { look(key, value, *view, names); });
    return true;
  });
  from_ = std::move(next);
  return names;
}

void NameCheck::look(std::string_view key, std::string_view value, const View& view, Names& names) {
  if (key[0] == 'D') {
    auto entry = decodeEntry(value);
    auto mdt = entry.inode.birthMdt();
    if (mdt != mdt_) names[mdt].push_back({placeOfEntry(key), entry.inode});
  } else if (key[0] == 'I') {
    lookAtInode(decodeInode(inodeOfKey(key), value), view, names);
  } else if (key[0] == 'L') {
    auto at = placeOfLink(key);
    if (auto mdt = mdtOf(view, at); mdt != mdt_) names[mdt].push_back({at, inodeIn(key)});
  }
}

void NameCheck::lookAtInode(const InodeRecord& record, const View& view, Names& names) {
  InodeId inode = record.attributes.inode;
  if (inode == kRootInode) return;
  if (!record.stripes.empty() || inode.birthMdt() != mdt_) singles_.push_back(inode);
  if (inode.birthMdt() != mdt_) return;
  NamePlace at{record.parent, EntryPlace::fromCookie(record.place)};
  if (record.parent != kNoInode) {
    if (auto mdt = mdtOf(view, at); mdt != mdt_) names[mdt].push_back({at, inode});
  } else if (task_ == Task::kMend && sessionsOf(view, Relation::kOrphan, inode).empty()) {
    // The check of the store tells of it. To mend it takes MDT0, which has lost+found.
    singles_.push_back(inode);
  }
}

kj::Promise<void> NameCheck::require(uint16_t mdt, std::vector<NamedInode> names, Found& found) {
  seen_ += names.size();
  std::string error;  // of the last look: the MDT may just have been started anew
  for (int look = 0; look < kLooks && !names.empty(); ++look) {
    if (look != 0) co_await parts_.timer.afterDelay(kLookAgainAfter);
    std::erase_if(names, [&](auto& name) { return !isStillSo(name); });
    try {
      names = co_await parts_.participant.unknownNames(mdt, names);
      error.clear();
    } catch (const kj::Exception& exception) {
      error = words(exception);
    }
  }
  if (!error.empty()) {
    found.problems.push_back(fmt::format(
        "{} directory entries could not be checked with MDT{:04x}: {}", names.size(), mdt, error));
    co_return;
  }
  for (auto& name : names) {
    auto key = keyOf(name);
    if (key.empty()) continue;
    auto problem = fmt::format(
        "inode {} and its entry in directory {} do not refer to each other (one of them is on "
        "MDT{:04x})",
        name.inode.value, name.at.parent.value, mdt);
    if (key[0] == 'D') problem += fmt::format(": {}", parseEntryKey(key).name);
    co_await tell(std::move(problem), std::move(key), found);
  }
}

kj::Promise<void> NameCheck::requireAgreement(InodeId inode, Found& found) {
  ++seen_;
  std::string error;
  bool isWrong = false;  // and not only about to change
  for (int look = 0; look < kLooks; ++look) {
    if (look != 0) co_await parts_.timer.afterDelay(kLookAgainAfter);
    try {
      auto plan = co_await parts_.coordinator.planMend(inodeKey(inode));
      if (plan && plan->parts.empty()) co_return;
      isWrong = plan.errnoOrZero() != kPlanAnew;
      error.clear();
    } catch (const kj::Exception& exception) {
      error = words(exception);
    }
  }
  if (error.empty() && !isWrong) co_return;
  if (!error.empty()) {
    found.problems.push_back(
        fmt::format("inode {} could not be checked with other MDTs: {}", inode.value, error));
    co_return;
  }
  auto record = findInode(*parts_.store.snapshot(), inode);
  bool isNamed = record && (record->parent != kNoInode || inode.birthMdt() != mdt_);
  auto problem = isNamed ? fmt::format("directory {} is inconsistent between MDTs", inode.value)
                         : fmt::format("inode {} has no directory entry", inode.value);
  co_await tell(std::move(problem), inodeKey(inode), found);
}

kj::Promise<void> NameCheck::tell(std::string problem, std::string key, Found& found) {
  found.problems.push_back(std::move(problem));
  if (task_ == Task::kMend) co_await mend(std::move(key));
}

kj::Promise<void> NameCheck::mend(std::string key) {
  for (int tries = 0; tries < kTries;) {
    int error = kPlanAnew;  // also if an MDT cannot be reached
    try {
      auto plan = co_await parts_.coordinator.planMend(key);
      if (plan && plan->parts.empty()) co_return;
      Coordinator::Request request;
      request.command.now = parts_.choices.now();
      request.command.op = MendOp{.key = key};
      auto outcome = co_await parts_.coordinator.run(std::move(request));
      error = outcome.error;
    } catch (const kj::Exception& exception) {
      spdlog::warn("cannot repair an inconsistency between MDTs: {}", words(exception));
    }
    if (error != 0 && error != kPlanAnew) co_return;
    if (error == 0) continue;
    ++tries;
    co_await parts_.timer.afterDelay(kTryAgainAfter);
  }
}

std::string NameCheck::keyOf(const NamedInode& name) const {
  if (name.inode.birthMdt() == mdt_) return linkKey(name.inode, name.at);
  auto entry = entryAt(*parts_.store.snapshot(), name.at);
  return entry ? entry->key : std::string();
}

bool NameCheck::isStillSo(const NamedInode& name) const {
  if (parts_.participant.isUncertain(name.at.parent) || parts_.participant.isUncertain(name.inode))
    return false;
  return parts_.participant.knows(name);
}

}  // namespace trainfs::mds
