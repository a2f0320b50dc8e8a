// A position in the changelog: docs/formats/mds-rpc.md, "Positions".
#include <cerrno>
#include <string>
#include <vector>

#include "mds/server/rpc/admin/admin_rpc.h"
#include "mds/state/accounting/changelog.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {
namespace {

// For the holds, and again for the other MDTs.
constexpr kj::Duration kPositionWaitMax = 1 * kj::SECONDS;
constexpr kj::Duration kPositionPollInterval = 10 * kj::MILLISECONDS;

kj::Promise<void> recallStoredHolds(Core& core) {
  const auto held = heldDirectories(*core.leader.store.snapshot());
  if (held.empty()) return kj::READY_NOW;
  auto returned = kj::heapArrayBuilder<kj::Promise<void>>(held.size());
  for (const auto& hold : held) returned.add(core.clients.leases.holds().returned(hold.second));
  return kj::joinPromises(returned.finish());
}

// The second round is for the holds that queued mkdirs have begun meanwhile. What a client has not
// sent after that, or in time, shows at a later position.
kj::Promise<void> recallHoldsForPosition(Core& core) {
  return recallStoredHolds(core)
      .then([&core] { return recallStoredHolds(core); })
      .exclusiveJoin(core.leader.timer.afterDelay(kPositionWaitMax));
}

void dropErasedKeys(const View& view, std::vector<std::string>& keys) {
  std::erase_if(keys, [&](const std::string& key) { return !view.get(key); });
}

// The record of a cross-MDT transaction exists before the other MDTs have committed their parts.
// A reader that acted on it then could find the old names, and would get no further record.
kj::Promise<bool> awaitCommitsElsewhere(Leadership& leader, std::vector<std::string> decisionKeys) {
  const auto deadline = leader.timer.now() + kPositionWaitMax;
  while (!decisionKeys.empty() && leader.timer.now() < deadline) {
    co_await leader.timer.afterDelay(kPositionPollInterval);
    dropErasedKeys(*leader.store.snapshot(), decisionKeys);
  }
  co_return decisionKeys.empty();
}

// Returns the keys of the cross-MDT transactions that the reply has to wait for.
std::vector<std::string> encodePositionPage(const View& view, InodeId first,
                                            const FileSystemId& identity,
                                            rpc::Mds::ChangelogPositionResults::Builder results) {
  const auto page = readWriters(view, first);
  auto writers = results.initWriters(page.files.size());
  for (size_t i = 0; i < page.files.size(); ++i) writers.set(i, page.files[i].value);
  results.setNext(page.next.value);
  if (page.next != kNoInode) return {};
  results.setLast(lastChange(view));
  const auto history =
      identity.uuid + "/" + std::to_string(identity.generation) + "/" + changelogHistory(view);
  results.setHistory(history.c_str());
  return keysOf(view, kDecisionsPrefix);
}

}  // namespace

kj::Promise<void> serveChangelogPosition(std::shared_ptr<Core> core, FileSystemId identity,
                                         rpc::Mds::ChangelogPositionParams::Reader params,
                                         rpc::Mds::ChangelogPositionResults::Builder results) {
  Store& store = core->leader.store;
  if (featureLevels(*store.snapshot()).level < kLevelBackups) {
    results.setError(EOPNOTSUPP);
    co_return;
  }
  if (params.getRecallHolds()) co_await recallHoldsForPosition(*core);
  auto undone = encodePositionPage(*store.snapshot(), {params.getFirst()}, identity, results);
  const bool isCommitted = co_await awaitCommitsElsewhere(core->leader, std::move(undone));
  if (!isCommitted) results.setError(EAGAIN);
}

}  // namespace trainfs::mds
