#include "client/unmount.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <future>
#include <memory>
#include <thread>

#include "client/activity/activity_meter.h"
#include "client/dirops/async_dirops.h"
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
  spdlog::error("asynchronous creates and unlinks may have been lost: no MDS responded");
  return false;
}

}  // namespace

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
