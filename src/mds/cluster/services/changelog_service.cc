#include "mds/cluster/services/changelog_service.h"

#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

ChangelogService::Changes ChangelogService::read(const View& view, uint64_t first, uint32_t most) {
  return {readChangelog(view, first, most), lastChange(view)};
}

ChangelogService::Users ChangelogService::users() {
  auto view = store_.snapshot();
  return {changelogUsers(*view).users, lastChange(*view)};
}

kj::Promise<Result<uint32_t>> ChangelogService::add(std::string name) {
  auto outcome = co_await commands_.run(RegisterChangelogOp{name});
  if (outcome.error != 0) co_return Errno(outcome.error);
  spdlog::info("changelog user cl{} ({}) registered", outcome.value,
               name.empty() ? "no name" : name);
  co_return static_cast<uint32_t>(outcome.value);
}

kj::Promise<Status> ChangelogService::remove(uint32_t user) {
  auto outcome = co_await commands_.run(DeregisterChangelogOp{user});
  if (outcome.error != 0) co_return Errno(outcome.error);
  spdlog::info("changelog user cl{} deregistered", user);
  cleared_.notify();
  co_return Done{};
}

kj::Promise<Status> ChangelogService::clear(uint32_t user, uint64_t upTo) {
  auto outcome = co_await commands_.run(ClearChangelogOp{user, upTo});
  if (outcome.error != 0) co_return Errno(outcome.error);
  cleared_.notify();
  co_return Done{};
}

kj::Promise<void> ChangelogService::run() {
  for (;;) {
    try {
      co_await removeLaggards();
      while (hasClearedChanges(*store_.snapshot())) co_await trim();
    } catch (const kj::Exception& e) {
      spdlog::error("changelog maintenance failed: {}", words(e));
    }
    co_await cleared_.wait().exclusiveJoin(timer_.afterDelay(pause_));
  }
}

kj::Promise<void> ChangelogService::trim() {
  for (bool more = true; more;) {
    auto outcome = co_await commands_.run(TrimChangelogOp{});
    more = outcome.value != 0;
  }
}

kj::Promise<void> ChangelogService::removeLaggards() {
  auto view = store_.snapshot();
  auto all = changelogUsers(*view);
  auto last = lastChange(*view);
  view = nullptr;
  auto now = choices_.clock().forExpiry().seconds;
  for (auto& user : all.users) {
    uint64_t behind = last - user.cleared;
    auto idle = (now - user.lastUse.seconds) * kj::SECONDS;
    bool idleTooLong = behind != 0 && idle > idleMax_;
    if (behind <= recordsMax_ && !idleTooLong) continue;
    spdlog::warn(
        "deregistering changelog user cl{} ({}): it has {} uncleared records and was last active "
        "{} s ago (see --changelog-max and --changelog-idle)",
        user.id, user.name, behind, idle / kj::SECONDS);
    (void)co_await remove(user.id);  // somebody else may just have done it
  }
}

}  // namespace trainfs::mds
