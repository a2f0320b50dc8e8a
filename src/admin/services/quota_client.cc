#include "admin/services/quota_client.h"

#include <unistd.h>

#include <algorithm>
#include <functional>

#include "admin/cluster/call_leader.h"
#include "admin/cluster/cluster.h"
#include "admin/cluster/relay_client.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/protocol/reserved_port.h"

namespace trainfs::tfs {
namespace {

rpc::QuotaKind encode(QuotaKind kind) {
  constexpr rpc::QuotaKind kKinds[] = {rpc::QuotaKind::USER, rpc::QuotaKind::GROUP,
                                       rpc::QuotaKind::PROJECT};
  return kKinds[static_cast<int>(kind)];
}

QuotaOf decodeQuota(rpc::QuotaOf::Reader in) {
  return {in.getUsed(), in.getSoft(), in.getHard(), in.getGraceEnds()};
}

void encode(const QuotaOf& quota, rpc::QuotaOf::Builder out) {
  out.setSoft(quota.soft);
  out.setHard(quota.hard);
}

void takeQuotas(rpc::Mds::QuotasResults::Reader results, uint64_t first, QuotaAnswer& answer) {
  std::vector<Quota> some;
  for (auto quota : results.getQuotas()) {
    KJ_REQUIRE(quota.getId() >= (some.empty() ? first : some.back().id + uint64_t{1}),
               "the server sent quota records out of order", quota.getId());
    some.push_back({quota.getId(), decodeQuota(quota.getBytes()), decodeQuota(quota.getInodes())});
  }
  answer.quotas.insert(answer.quotas.end(), some.begin(), some.end());
  answer.graceBytesSeconds = results.getGraceBytesSeconds();
  answer.graceInodesSeconds = results.getGraceInodesSeconds();
}

void readThroughMount(const Mount& mount, const QuotaQuery& query, QuotaAnswer& answer) {
  try {
    const auto reply = relayQuotas(mount, query);
    const bool isRefused = reply.code == EPERM || reply.code == EACCES;
    answer.error = isRefused ? Failure(reply.code, "") : noReply(reply.error);
    if (reply.code == 0)
      takeQuotas(reply.message->getRoot<rpc::Mds::QuotasResults>(), query.first, answer);
  } catch (const kj::Exception& exception) {
    answer.error = noReply(words(exception));
  }
}

// Uses a new connection each time, because the time on one is bounded.
void readDirectly(const Mount& mount, const QuotaQuery& query, QuotaAnswer& answer) {
  answer.error = callLeader(mount, [&](MdsConnection& connection) {
    auto request = connection.mds().quotasRequest();
    request.setKind(static_cast<rpc::QuotaKind>(query.kind));
    request.setFirst(query.first);
    request.setMost(query.most);
    takeQuotas(connection.call(request), query.first, answer);
    return Failure();
  });
}

bool thisUserMayQuery(const QuotaQuery& query) {
  std::vector<gid_t> groups(std::max(getgroups(0, nullptr), 0));
  groups.resize(std::max(getgroups(static_cast<int>(groups.size()), groups.data()), 0));
  return geteuid() == 0 || userMayQuery(query, geteuid(), getegid(), groups);
}

// Adds the records to the answer.
void readSome(const Mount& mount, QuotaKind kind, uint64_t first, uint64_t most,
              QuotaAnswer& answer) {
  const QuotaQuery query{static_cast<QuotaQuery::Kind>(encode(kind)), static_cast<uint32_t>(first),
                         static_cast<uint32_t>(most)};
  const auto key = ownKey(mount);
  if (mayRelay(mount) && (mount.clientHasKey || geteuid() != 0))
    return readThroughMount(mount, query, answer);
  if (key ? !keyMayQuery(query, *key) : !thisUserMayQuery(query)) {
    answer.error = {key ? EACCES : EPERM, ""};
    return;
  }
  // Root in a user namespace is an ordinary user for both the MDS and the mount.
  if (mayRelay(mount) && !mayBindReservedPort()) return readThroughMount(mount, query, answer);
  readDirectly(mount, query, answer);
  if (mayRelay(mount) && isDenial(answer.error.reasons)) readThroughMount(mount, query, answer);
}

QuotaAnswer readMdt(const Mount& mount, QuotaKind kind, uint32_t first, uint32_t last) {
  QuotaAnswer answer;
  for (uint64_t next = first; next <= last; next = answer.quotas.back().id + uint64_t{1}) {
    size_t before = answer.quotas.size();
    readSome(mount, kind, next, std::min<uint64_t>(kQuotasPerQuery, last - next + 1), answer);
    if (answer.error || answer.quotas.size() == before) break;
  }
  std::erase_if(answer.quotas, [last](const Quota& quota) { return quota.id > last; });
  return answer;
}

void addUsage(QuotaOf& sum, const QuotaOf& more) {
  sum.used += more.used;
  bool sooner = sum.graceEnds == 0 || more.graceEnds < sum.graceEnds;
  if (more.graceEnds != 0 && sooner) sum.graceEnds = more.graceEnds;
}

void addUsage(std::vector<Quota>& sums, const std::vector<Quota>& more) {
  for (auto& quota : more) {
    auto at = std::ranges::lower_bound(sums, quota.id, {}, &Quota::id);
    if (at == sums.end() || at->id != quota.id) {
      sums.insert(at, quota);
    } else {
      addUsage(at->bytes, quota.bytes);
      addUsage(at->inodes, quota.inodes);
    }
  }
}

// Until one refuses.
Failure setOnAll(const Mount& mount, const std::function<int(MdsConnection&)>& set) {
  const auto call = [&](MdsConnection& connection) { return Failure(set(connection), ""); };
  const auto [reasons, mdts] = askMdts(mount);
  for (const auto& mdt : mdts)
    if (auto error = callLeader(mdt, call)) return error;
  return noReply(reasons);
}

}  // namespace

QuotaAnswer readQuotas(const Mount& mount, QuotaKind kind, uint32_t first, uint32_t last) {
  const auto [error, mdts] = askMdts(mount);
  QuotaAnswer sum;
  sum.error = noReply(error);
  for (const auto& mdt : mdts) {
    auto answer = readMdt(mdt, kind, first, last);
    if (answer.error) return answer;
    sum.graceBytesSeconds = answer.graceBytesSeconds;
    sum.graceInodesSeconds = answer.graceInodesSeconds;
    addUsage(sum.quotas, answer.quotas);
  }
  return sum;
}

QuotaAnswer readQuotaGraces(const Mount& mount, QuotaKind kind) {
  QuotaAnswer answer;
  readSome(mount, kind, 0, 0, answer);
  return answer;
}

Failure setQuota(const Mount& mount, QuotaKind kind, const Quota& quota) {
  return setOnAll(mount, [&](MdsConnection& connection) {
    auto request = connection.mds().setQuotaRequest();
    request.setKind(encode(kind));
    auto out = request.initQuota();
    out.setId(quota.id);
    encode(quota.bytes, out.initBytes());
    encode(quota.inodes, out.initInodes());
    return connection.call(request).getError();
  });
}

Failure setQuotaGrace(const Mount& mount, QuotaKind kind, uint64_t bytesSeconds,
                      uint64_t inodesSeconds) {
  return setOnAll(mount, [&](MdsConnection& connection) {
    auto request = connection.mds().setQuotaGraceRequest();
    request.setKind(encode(kind));
    request.setBytesSeconds(bytesSeconds);
    request.setInodesSeconds(inodesSeconds);
    return connection.call(request).getError();
  });
}

}  // namespace trainfs::tfs
