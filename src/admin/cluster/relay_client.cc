#include "admin/cluster/relay_client.h"

#include <kj/encoding.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <thread>

#include "admin/cluster/cluster.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/mount_attributes.h"
#include "auth/rpc_stream.h"

namespace trainfs::tfs {
namespace {

using Clock = std::chrono::steady_clock;

constexpr size_t kReplyBytesMax = 64 * kMiB;
constexpr std::chrono::microseconds kPauseMax{100'000};

// Repeats the request while the mount is busy or waits for the MDS.
Result<std::string> pollAttribute(const Mount& mount, const std::string& name,
                                  Clock::time_point deadline) {
  for (std::chrono::microseconds pause{250};; pause = std::min(2 * pause, kPauseMax)) {
    auto value = readMountAttribute(mount.relayPoint, "relay." + name);
    const int error = value.errnoOrZero();
    if ((error != EAGAIN && error != EINPROGRESS) || Clock::now() >= deadline) return value;
    std::this_thread::sleep_for(pause);
  }
}

Result<std::string> fetch(const Mount& mount, const std::string& query,
                          Clock::time_point deadline) {
  const auto ticket = pollAttribute(mount, query, deadline);
  if (!ticket) return ticket.error();
  for (std::string reply; reply.size() <= kReplyBytesMax;) {
    auto page = pollAttribute(mount, fmt::format("reply.{}.{:x}", *ticket, reply.size()), deadline);
    if (!page) return page;
    if (page->empty()) return reply;
    reply += *page;
  }
  return Errno(EFBIG);
}

// The mount has dropped the reply for newer ones, or the MDT has changed its leader.
bool isTransient(int error) {
  return error == ENOENT || error == EIO || error == ETIMEDOUT;
}

std::string describe(const Mount& mount, int error) {
  const auto client = "the mount " + mount.relayPoint;
  if (error == EINPROGRESS || error == ETIMEDOUT) return client + " timed out waiting for a reply";
  if (error == EAGAIN) return client + " has too many queries to pass on; try again";
  if (error == EACCES)
    return auth::kAccessDenied + ("the key of " + client + " does not allow this");
  return client + ": " + std::strerror(error);
}

RelayReply relay(const Mount& mount, const std::string& query,
                 std::chrono::seconds timeout = kPatience) {
  const auto deadline = Clock::now() + timeout;
  auto bytes = fetch(mount, query, deadline);
  while (isTransient(bytes.errnoOrZero()) && Clock::now() < deadline) {
    std::this_thread::sleep_for(kPauseMax);
    bytes = fetch(mount, query, deadline);
  }
  if (!bytes) return {bytes.error().code(), describe(mount, bytes.error().code())};
  RelayReply reply{.words = kj::heapArray<capnp::word>(bytes->size() / sizeof(capnp::word))};
  std::ranges::copy_n(bytes->begin(), reply.words.asChars().size(), reply.words.asChars().begin());
  reply.message = std::make_unique<capnp::FlatArrayMessageReader>(reply.words);
  return reply;
}

}  // namespace

bool mayRelay(const Mount& mount) {
  return !mount.relayPoint.empty() && !ownKey(mount) && !chooseKey(mount).named;
}

bool usesRelay(const Mount& mount) {
  return mount.clientHasKey && !ownKey(mount) && !chooseKey(mount).named;
}

RelayReply relayStatus(const Mount& mount, StatusSections sections, std::chrono::seconds timeout) {
  auto reply = relay(mount, fmt::format("status.{:x}.{:x}", mount.mdt, sections), timeout);
  if (reply.code != EINVAL) return reply;
  // An older mount knows no sections.
  return relay(mount, fmt::format("status.{:x}", mount.mdt), timeout);
}

RelayReply relayActivity(const Mount& mount, uint64_t profile, const std::string& job) {
  const auto name = kj::encodeHex(kj::arrayPtr(job.data(), job.size()).asBytes());
  return relay(mount, fmt::format("activity.{:x}.{}", profile, name.cStr()));
}

RelayReply relayQuotas(const Mount& mount, const QuotaQuery& query) {
  return relay(mount, fmt::format("quotas.{:x}.{:x}.{:x}.{:x}", mount.mdt,
                                  static_cast<unsigned>(query.kind), query.first, query.most));
}

}  // namespace trainfs::tfs
