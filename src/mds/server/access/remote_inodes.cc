#include "mds/server/access/remote_inodes.h"

#include <kj/debug.h>

#include <utility>

#include "mds/cluster/services/mdt_table.h"
#include "mds/coordination/multi_mdt/participant.h"
#include "mds/state/txn/parts.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::mds {
namespace {

// While a cross-MDT transaction or a hold keeps an MDT from answering.
constexpr kj::Duration kFetchRetryDelay = 5 * kj::MILLISECONDS;
constexpr kj::Duration kFetchRetryTimeout = 2 * kj::SECONDS;

InodeFacts factsFromPeer(const SeenInode& seen) {
  InodeFacts facts{.attributes = seen.record.attributes, .parent = seen.record.parent};
  // A peer sends only the ACLs of directories. A malformed ACL admits only the owner.
  if ((facts.attributes.acls & kHasAccessAcl) != 0) facts.acl = "unknown";
  for (const auto& [name, value] : seen.acls)
    if (name == kAccessAclXattr) facts.acl = value;
  return facts;
}

}  // namespace

const RemoteInodes::Entry* RemoteInodes::find(InodeId inode) const {
  const auto found = entries_.find(inode);
  return found == entries_.end() ? nullptr : &found->second;
}

kj::Promise<void> RemoteInodes::fetch(InodeId inode) {
  auto& inFlight = fetches_[inode.birthMdt()];
  std::shared_ptr<Fetch> fetch;
  if (const auto found = inFlight.find(inode); found != inFlight.end()) {
    fetch = found->second;
  } else if (inFlight.size() < kFetchesPerMdtMax) {
    fetch = inFlight[inode] = std::make_shared<Fetch>();
    parts_.tasks.add(run(inode, fetch));
  }
  if (fetch && !fetch->isOver) co_await fetch->ended.wait();
  if (fetch && fetch->succeeded) co_return;
  kj::throwFatalException(KJ_EXCEPTION(
      OVERLOADED, "cannot reach another MDT to check the access of a key", inode.birthMdt()));
}

kj::Promise<void> RemoteInodes::run(InodeId inode, std::shared_ptr<Fetch> fetch) {
  try {
    auto entry = co_await ask(inode);
    if (entries_.size() >= kInodesMax) entries_.clear();
    entries_.insert_or_assign(inode, std::move(entry));
    fetch->succeeded = true;
  } catch (const kj::Exception& exception) {
    spdlog::debug("cannot get inode {:#x} from its MDT: {}", inode.value, words(exception));
  }
  fetch->isOver = true;
  fetch->ended.notify();
  fetches_[inode.birthMdt()].erase(inode);
}

kj::Promise<RemoteInodes::Entry> RemoteInodes::ask(InodeId inode) {
  const auto firstTry = parts_.timer.now();
  Entry entry{std::nullopt, firstTry, ++lastSerial_};
  const auto servers = co_await parts_.mdts.findServers(inode.birthMdt());
  if (servers.empty()) co_return entry;
  for (;;) {
    const auto seen = co_await peers_(inode.birthMdt()).seeInode(inode);
    if (seen) entry.facts = factsFromPeer(*seen);
    if (seen.errnoOrZero() != kPlanAnew) co_return entry;
    co_await pauseUntilRetry(firstTry);
  }
}

kj::Promise<Result<SeenName>> RemoteInodes::fetchName(InodeId directory, std::string name) {
  const auto firstTry = parts_.timer.now();
  for (;;) {
    auto seen = co_await findName(peers_, directory, name);
    if (seen.errnoOrZero() != kPlanAnew) co_return seen;
    co_await pauseUntilRetry(firstTry);
  }
}

kj::Promise<void> RemoteInodes::pauseUntilRetry(kj::TimePoint firstTry) {
  if (parts_.timer.now() - firstTry < kFetchRetryTimeout)
    return parts_.timer.afterDelay(kFetchRetryDelay);
  return KJ_EXCEPTION(OVERLOADED, "a directory is being changed by another request; try again");
}

}  // namespace trainfs::mds
