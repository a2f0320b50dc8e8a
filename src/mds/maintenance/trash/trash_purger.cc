#include "mds/maintenance/trash/trash_purger.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/reaper.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kEarlyPurgeLogEvery = 60 * kj::SECONDS;

}  // namespace

kj::Promise<bool> TrashPurger::commit(const PurgePage& page) {
  constexpr auto kCommandSize = static_cast<ptrdiff_t>(kPurgesPerCommand);
  const auto& actions = page.actions;
  auto commands = kj::heapArrayBuilder<kj::Promise<Outcome>>(
      (actions.size() + kPurgesPerCommand - 1) / kPurgesPerCommand);
  for (auto begin = actions.begin(); begin != actions.end();) {
    const auto end = begin + std::min(actions.end() - begin, kCommandSize);
    commands.add(parts_.commands.run(TrashOp{.actions = {begin, end}}));
    begin = end;
  }
  const auto outcomes = co_await kj::joinPromises(commands.finish());
  parts_.reaper.kick();
  co_return std::ranges::all_of(outcomes, [](const Outcome& each) { return each.error == 0; });
}

kj::Promise<bool> TrashPurger::expire(const PurgePage& page) {
  if (page.actions.empty()) co_return true;
  const bool isDone = co_await commit(page);
  if (isDone) statistics_.expired.add(page.entries);
  co_return isDone;
}

kj::Promise<bool> TrashPurger::purgeEarly(const PurgePage& page, std::string reason) {
  if (page.actions.empty()) co_return true;
  if (!co_await commit(page)) co_return false;
  statistics_.purgedEarly.add(page.entries);
  figures_.notePurgedEarly();
  const bool isDue = parts_.timer.now() >= nextWarning_;
  if (isDue) nextWarning_ = parts_.timer.now() + kEarlyPurgeLogEvery;
  spdlog::log(isDue ? spdlog::level::info : spdlog::level::debug,
              "purging entries from the trash early, because {}", reason);
  co_return true;
}

}  // namespace trainfs::mds
