#include "client/unmount.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <atomic>
#include <climits>
#include <future>
#include <memory>
#include <thread>
#include <utility>

#include "base/escape.h"
#include "client/activity/activity_meter.h"
#include "client/dirops/async_dirops.h"
#include "client/file/only_once.h"
#include "client/heat/read_heat.h"

namespace trainfs::client {
namespace {

bool flushLocalChanges(Client& client, std::chrono::steady_clock::time_point deadline) {
  auto* dirops = client.mds().asyncDirops();
  if (dirops == nullptr) return true;
  const auto flushed = std::make_shared<std::promise<void>>();
  const auto done = flushed->get_future();
  dirops->close([flushed] { flushed->set_value(); });
  if (done.wait_until(deadline) == std::future_status::ready) return true;
  if (!dirops->queue().hasMutations()) return true;
  spdlog::error("asynchronous creates and unlinks may have been lost: no MDS responded");
  return false;
}

bool hasQueuedMutations(Client& client) {
  auto* dirops = client.mds().asyncDirops();
  return dirops != nullptr && dirops->queue().hasMutations();
}

void pollUntil(Alarms& alarms, const std::function<bool()>& condition,
               const std::function<void()>& done,
               std::chrono::milliseconds pause = std::chrono::milliseconds(1)) {
  static constexpr std::chrono::milliseconds kPauseMax{100};
  if (condition()) return done();
  alarms.after(
      pause, [=, &alarms] { pollUntil(alarms, condition, done, std::min(2 * pause, kPauseMax)); });
}

struct UnsentChange {
  InodeId base;
  std::string below;  // the path from there, with a slash before each name
  const char* kind = "";
};

// Each starts at the highest ancestor that `names` leads to.
std::vector<UnsentChange> listUnsent(Client& client, InodeNames names) {
  std::vector<UnsentChange> unsent;
  auto* dirops = client.mds().asyncDirops();
  if (dirops != nullptr) {
    for (const auto& change : dirops->queue().mutations()) {
      if (change.makesInode()) names[change.inode] = {change.directory, change.name};
      if (change.kind == BatchedChange::Kind::kRename)
        unsent.push_back({change.otherDirectory, "/" + change.newName, "rename"});
      else if (change.kind == BatchedChange::Kind::kLink)
        unsent.push_back({change.directory, "/" + change.name, "link"});
      else if (change.changesEntry())
        unsent.push_back(
            {change.directory, "/" + change.name, change.makesInode() ? "creation" : "removal"});
      else
        unsent.push_back({change.inode, {}, "attributes"});
    }
  }
  for (const auto& file : client.files().writeBack().bufferedFiles())
    unsent.push_back({file->id, {}, "data"});
  for (UnsentChange& change : unsent) {
    while (names.contains(change.base) && change.below.size() < PATH_MAX) {
      const ToldName& name = names.at(change.base);
      change.below.insert(0, "/" + name.name);
      change.base = name.directory;
    }
  }
  return unsent;
}

std::string describeUnsentChange(const UnsentChange& change, std::string basePath) {
  if (basePath.empty()) basePath = fmt::format("<inode {:#x}>", change.base.value);
  if (basePath == "/" && !change.below.empty()) basePath.clear();
  return fmt::format("{} ({})", escapeText(basePath + change.below), change.kind);
}

}  // namespace

bool hasUnsent(Client& client) {
  return hasQueuedMutations(client) || !client.files().writeBack().isEmpty() ||
         !client.mappedWrites().isSettled();
}

void suspendQueueing(Client& client) {
  auto* dirops = client.mds().asyncDirops();
  if (dirops == nullptr) return;
  dirops->queue().suspend();
  dirops->suspend({});  // It also waits for a change that is being queued.
}

void resumeQueueing(Client& client) {
  if (auto* dirops = client.mds().asyncDirops()) dirops->queue().resume();
}

// Writers on another bind mount may never leave the buffers empty, so it waits only for those that
// are in use when the queue has become empty.
void sendUnsent(Client& client, std::function<void()> done) {
  suspendQueueing(client);
  const auto finish = [&client, done = std::move(done)] {
    resumeQueueing(client);
    done();
  };
  const auto flushWrites = [&client, finish] {
    WriteBack& writeBack = client.files().writeBack();
    const auto files = writeBack.bufferedFiles();
    const auto left = std::make_shared<std::atomic<size_t>>(files.size());
    for (const auto& file : files) writeBack.flush(file, [left] { --*left; });
    const auto isStored = [&client, left] {
      return *left == 0 && client.mappedWrites().isSettled();
    };
    pollUntil(client.alarms(), isStored, finish);
  };
  pollUntil(client.alarms(), [&client] { return !hasQueuedMutations(client); }, flushWrites);
}

// The second round covers the calls that have returned during the first.
void drain(Client& client, std::function<void()> done) {
  client.mds().hurry();
  sendUnsent(client, [&client, done = std::move(done)] {
    const auto finish = onlyOnce([&client, done] { sendUnsent(client, done); });
    client.alarms().after(kDrainReportTimeout, finish);
    client.files().reports().reportAll(client.inodes().unreported(), FileReports::Reason::kUnmount,
                                       [&client, finish] { client.alarms().after({}, finish); });
  });
}

void describeUnsent(Client& client, InodeNames names,
                    std::function<void(std::vector<std::string>)> done) {
  auto unsent = listUnsent(client, std::move(names));
  const auto paths = std::make_shared<std::map<InodeId, std::string>>();
  for (const auto& change : unsent) paths->try_emplace(change.base);
  const bool hasMapped = !client.mappedWrites().isIdle();
  const Waiter waiter =
      makeWaiter([paths, hasMapped, unsent = std::move(unsent), done = std::move(done)] {
        std::vector<std::string> lines;
        for (const auto& change : unsent)
          lines.push_back(describeUnsentChange(change, paths->at(change.base)));
        if (hasMapped) lines.emplace_back("<memory-mapped files> (data)");
        done(std::move(lines));
      });
  for (auto& each : *paths)
    client.lostChanges().locator().locate(
        each.first, [&each, waiter](Location location) { each.second = std::move(location.path); });
}

bool endSessions(Client& client, std::chrono::milliseconds patience) {
  client.mds().hurry();
  // Last reports may still wait for their turn: those that are on their way are seen as unreported,
  // too. Urgently: an fsync of a caller that is gone may wait for an OST that is away.
  auto deadline = std::chrono::steady_clock::now() + patience;
  if (!flushLocalChanges(client, deadline)) return false;
  while (!client.mappedWrites().isSettled()) {
    if (std::chrono::steady_clock::now() >= deadline) {
      spdlog::error("stores to memory-mapped files were lost: their OSTs did not respond");
      return false;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  for (auto left = client.inodes().unreported(); !left.empty();
       left = client.inodes().unreported()) {
    const auto finished = std::make_shared<std::promise<void>>();
    const auto reported = finished->get_future();
    client.files().reports().reportAll(left, FileReports::Reason::kUnmount,
                                       [finished] { finished->set_value(); });
    const bool inTime = reported.wait_until(deadline) == std::future_status::ready;
    if (!inTime || std::chrono::steady_clock::now() >= deadline) {
      spdlog::error(
          "cannot report the sizes of {} files: no MDS responded; the MDS will recover them from "
          "the OSTs when it evicts this client",
          left.size());
      if (!client.files().writeBack().isEmpty())
        spdlog::error("buffered writes were lost: their OSTs did not respond");
      return false;
    }
  }
  client.accessTimes().tell();
  client.heat().flush();
  client.activity().flush();
  client.data().sessionEnds();
  // A predecessor may have left a write unanswered, and has not recorded that.
  const bool isFirstProcess = client.records() == nullptr || client.records()->generation() == 0;
  if (isFirstProcess && client.data().isSettled()) client.mds().noteDataSettled();
  auto rest = deadline - std::chrono::steady_clock::now();
  bool ended = client.mds().end(std::max(
      std::chrono::duration_cast<std::chrono::milliseconds>(rest), std::chrono::milliseconds(1)));
  if (!ended)
    spdlog::error(
        "cannot end the session: no MDS responded; files stay marked as open until the MDS "
        "evicts this client");
  return ended;
}

}  // namespace trainfs::client
