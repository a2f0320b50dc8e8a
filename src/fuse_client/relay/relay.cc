#include "fuse_client/relay/relay.h"

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <kj/encoding.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>
#include <vector>

#include "auth/keyring.h"
#include "mds.capnp.h"
#include "protocol/relay.h"

namespace trainfs::client {
namespace {

bool isStatusQuery(const ToolQuery& query) {
  return query.method == ToolQuery::Method::kStatus;
}

// Equal for status queries that can share a reply.
uint32_t statusKeyOf(const ToolQuery& query) {
  return (uint32_t{query.sections} << 16) | query.mdt;
}

// Parses ".activity.PROFILE.JOB". The name of the job is in hexadecimal, and may be empty.
std::optional<ToolQuery> parseActivityQuery(std::string_view text) {
  const size_t dot = text.rfind('.');
  if (dot == std::string_view::npos) return std::nullopt;
  const auto args = hexArguments(text.substr(0, dot), ".activity", {UINT64_MAX});
  const auto digits = text.substr(dot + 1);
  const auto job = kj::decodeHex(kj::arrayPtr(digits.data(), digits.size()));
  if (args.empty() || job.hadErrors) return std::nullopt;
  return ToolQuery{.method = ToolQuery::Method::kActivity,
                   .job = {job.asChars().begin(), job.size()},
                   .profile = args[0]};
}

// If an ID has no record, the MDS returns the next one, which belongs to somebody else.
Result<std::string> withOnlyTheQueriedId(const std::string& reply, const ToolQuery& query) {
  auto words = kj::heapArray<capnp::word>(reply.size() / sizeof(capnp::word));
  std::copy_n(reply.begin(), words.asChars().size(), words.asChars().begin());
  try {
    capnp::FlatArrayMessageReader reader(words);
    const auto all = reader.getRoot<rpc::Mds::QuotasResults>();
    capnp::MallocMessageBuilder message;
    auto own = message.initRoot<rpc::Mds::QuotasResults>();
    own.setGraceBytesSeconds(all.getGraceBytesSeconds());
    own.setGraceInodesSeconds(all.getGraceInodesSeconds());
    for (const auto quota : all.getQuotas())
      if (query.most == 1 && quota.getId() == query.first)
        own.initQuotas(1).setWithCaveats(0, quota);
    const auto flat = capnp::messageToFlatArray(message);
    return std::string(flat.asChars().begin(), flat.asChars().size());
  } catch (const kj::Exception&) {
    return Errno(EIO);
  }
}

}  // namespace

std::vector<uint64_t> hexArguments(std::string_view text, std::string_view verb,
                                   std::initializer_list<uint64_t> limits) {
  if (!text.starts_with(verb)) return {};
  const char* at = text.data() + verb.size();
  const char* const end = text.data() + text.size();
  std::vector<uint64_t> numbers;
  for (const uint64_t limit : limits) {
    if (at == end || *at != '.') return {};
    const auto parsed = std::from_chars(at + 1, end, numbers.emplace_back(), 16);
    if (parsed.ec != std::errc{} || numbers.back() > limit) return {};
    at = parsed.ptr;
  }
  return at == end ? numbers : std::vector<uint64_t>();
}

Result<std::string> Relay::attribute(std::string_view suffix, const Caller& caller) {
  if (suffix.empty())
    return std::string(hooks_.keyring && hooks_.keyring->credential() ? "key" : "plain");
  if (const auto args = hexArguments(suffix, ".reply", {UINT64_MAX, UINT64_MAX}); !args.empty())
    return page(args[0], args[1], caller.uid);
  if (const auto args = hexArguments(suffix, ".status", {UINT16_MAX}); !args.empty())
    return start({.mdt = static_cast<uint16_t>(args[0])}, caller.uid);
  if (const auto args = hexArguments(suffix, ".status", {UINT16_MAX, kStatusAll}); !args.empty())
    return start(
        {.mdt = static_cast<uint16_t>(args[0]), .sections = static_cast<StatusSections>(args[1])},
        caller.uid);
  if (auto query = parseActivityQuery(suffix)) {
    // Only the owner of a profile knows its number.
    if (caller.uid != 0 && query->profile == 0) query->uid = caller.uid;
    return start(*query, caller.uid);
  }
  const auto args = hexArguments(suffix, ".quotas",
                                 {UINT16_MAX, QuotaQuery::kProject, UINT32_MAX, kQuotasPerQuery});
  if (args.empty()) return Errno(EINVAL);
  const ToolQuery query{.method = ToolQuery::Method::kQuotas,
                        .mdt = static_cast<uint16_t>(args[0]),
                        .quotaKind = static_cast<uint16_t>(args[1]),
                        .first = static_cast<uint32_t>(args[2]),
                        .most = static_cast<uint32_t>(args[3])};
  if (const auto allowed = checkQuotaQuery(query, caller); !allowed) return allowed.error();
  return start(query, caller.uid);
}

Status Relay::checkQuotaQuery(const ToolQuery& query, const Caller& caller) const {
  const QuotaQuery wanted{static_cast<QuotaQuery::Kind>(query.quotaKind), query.first, query.most};
  if (caller.uid != 0) {
    const auto user = caller.withGroups();
    if (!userMayQuery(wanted, user.uid, user.gid, user.groups)) return Errno(EPERM);
  }
  // The MDS would leave records out, which looks as if nothing were used.
  const auto credential = hooks_.keyring ? hooks_.keyring->credential() : nullptr;
  if (credential && !keyMayQuery(wanted, credential->key)) return Errno(EACCES);
  return Done{};
}

Result<std::string> Relay::start(const ToolQuery& query, uint32_t uid) {
  std::unique_lock lock(mutex_);
  const auto now = hooks_.now();
  trim(now);
  // The status is large and the same for everybody, so users share it.
  const auto newest =
      std::find_if(tickets_.rbegin(), tickets_.rend(), [&query](const auto& ticket) {
        return isStatusQuery(query) && isStatusQuery(ticket.second.query) &&
               statusKeyOf(ticket.second.query) == statusKeyOf(query);
      });
  const bool canShare = newest != tickets_.rend();
  if (canShare && !newest->second.reply) return fmt::format("{:x}", newest->first);
  if (!admit(query, uid, now)) {
    if (canShare && now - newest->second.started <= kStatusRate.interval)
      return fmt::format("{:x}", newest->first);
    return Errno(EAGAIN);
  }
  const uint64_t number = ++lastNumber_;
  tickets_.emplace(number, Ticket{query, uid, now});
  lock.unlock();
  hooks_.query(query, [this, number, query](Result<std::string> reply) {
    if (reply && query.method == ToolQuery::Method::kQuotas && query.most <= 1)
      reply = withOnlyTheQueriedId(*reply, query);
    finish(number, std::move(reply));
  });
  return fmt::format("{:x}", number);
}

bool Relay::admit(const ToolQuery& query, uint32_t uid, Clock::time_point now) {
  size_t inFlight = 0, ofUser = 0;
  for (const auto& [number, ticket] : tickets_) {
    inFlight += ticket.reply ? 0 : 1;
    ofUser += !ticket.reply && ticket.uid == uid ? 1 : 0;
  }
  if (inFlight >= kInFlightMax || ofUser >= kInFlightPerUserMax) return false;
  std::vector<std::pair<Clock::time_point*, Rate>> limits = {{&totalRested_, kTotalRate},
                                                             {&userRested_[uid], kUserRate}};
  if (isStatusQuery(query)) limits.emplace_back(&statusRested_[statusKeyOf(query)], kStatusRate);
  for (const auto& [rested, rate] : limits)
    if (*rested > now + (rate.burst - 1) * rate.interval) return false;
  for (const auto& [rested, rate] : limits) *rested = std::max(*rested, now) + rate.interval;
  return true;
}

void Relay::finish(uint64_t number, Result<std::string> reply) {
  if (reply && reply->size() > kStoredBytesMax) reply = Errno(EFBIG);
  const std::lock_guard lock(mutex_);
  tickets_.at(number).reply = std::move(reply);
  trim(hooks_.now());
}

Result<std::string> Relay::page(uint64_t number, uint64_t offset, uint32_t uid) {
  const std::lock_guard lock(mutex_);
  const auto found = tickets_.find(number);
  if (found == tickets_.end()) return Errno(ENOENT);
  const Ticket& ticket = found->second;
  if (!isStatusQuery(ticket.query) && ticket.uid != uid) return Errno(ENOENT);
  if (!ticket.reply) return Errno(EINPROGRESS);
  const auto& reply = *ticket.reply;
  if (!reply) return reply.error();
  if (offset > reply->size()) return Errno(EINVAL);
  return reply->substr(offset, kPageBytes);
}

void Relay::dropOld() {
  const std::lock_guard lock(mutex_);
  trim(hooks_.now());
}

void Relay::trim(Clock::time_point now) {
  size_t newerBytes = 0;
  for (auto next = tickets_.end(); next != tickets_.begin();) {
    const auto each = std::prev(next);
    const auto& reply = each->second.reply;
    if (reply && reply->ok()) newerBytes += (*reply)->size();
    if (reply && (newerBytes > kStoredBytesMax || now - each->second.started > kReplyLifetime))
      tickets_.erase(each);
    else
      next = each;
  }
  const auto isRested = [now](const auto& limit) { return limit.second <= now; };
  std::erase_if(userRested_, isRested);
  std::erase_if(statusRested_, isRested);
}

}  // namespace trainfs::client
