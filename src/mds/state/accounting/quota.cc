#include "mds/state/accounting/quota.h"

#include <linux/fs.h>

#include <algorithm>
#include <map>

#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/privileges.h"

namespace trainfs::mds {
namespace {

constexpr uint64_t kRoomLeastBytes = kMiB;

struct Charge {
  QuotaKind kind;
  uint32_t id;
  int64_t bytes, inodes;
};

int64_t bytesOf(const Attributes& attributes) {
  return static_cast<int64_t>(attributes.usedBytes);
}

void eachCharge(const Attributes* before, const Attributes* after, auto visit) {
  if (before && (before->flags & kUncharged)) before = nullptr;
  if (after && (after->flags & kUncharged)) after = nullptr;
  for (auto kind : kQuotaKinds) {
    uint32_t from = before ? quotaIdOf(*before, kind) : 0, to = after ? quotaIdOf(*after, kind) : 0;
    if (before && after && from == to) {
      if (isCounted(kind, to) && before->usedBytes != after->usedBytes)
        visit(Charge{kind, to, bytesOf(*after) - bytesOf(*before), 0});
      continue;
    }
    if (before && isCounted(kind, from)) visit(Charge{kind, from, -bytesOf(*before), -1});
    if (after && isCounted(kind, to)) visit(Charge{kind, to, bytesOf(*after), 1});
  }
}

bool refuses(const QuotaOf& quota, int64_t more, Time now) {
  if (more <= 0) return false;
  uint64_t then = quota.all() + static_cast<uint64_t>(more);
  if (quota.hard != 0 && then > quota.hard) return true;
  return quota.soft != 0 && then > quota.soft && quota.graceEnds != 0 &&
         quota.graceEnds <= now.seconds;
}

void add(QuotaOf& quota, int64_t more) {
  if (more < 0)
    quota.used -= std::min(quota.used, static_cast<uint64_t>(-more));
  else
    quota.used += static_cast<uint64_t>(more);
}

// An administrator who shortens the grace period by up to this leaves running periods alone.
constexpr int64_t kGraceExcessSecondsMax = 7 * 24 * 3600;

// Such a period has begun while the clock was ahead.
bool endsTooLate(const View& view, const QuotaOf& quota, uint64_t graceSeconds, Time now) {
  return quota.graceEnds - now.seconds >
             static_cast<int64_t>(graceSeconds) + kGraceExcessSecondsMax &&
         featureLevels(view).level >= kLevelClockSteps;
}

void updateGrace(const View& view, QuotaOf& quota, uint64_t graceSeconds, Time now) {
  if (quota.soft == 0 || quota.all() <= quota.soft)
    quota.graceEnds = 0;
  else if (quota.graceEnds == 0 || endsTooLate(view, quota, graceSeconds, now))
    quota.graceEnds = now.seconds + static_cast<int64_t>(graceSeconds);
}

void put(Txn& txn, QuotaKind kind, Quota quota, Time now) {
  if (quota.bytes.soft != 0 || quota.inodes.soft != 0) {
    auto grace = quotaGrace(txn, kind);
    updateGrace(txn, quota.bytes, grace.bytesSeconds, now);
    updateGrace(txn, quota.inodes, grace.inodesSeconds, now);
  }
  auto key = quotaKey(kind, quota.id);
  if (quota.bytes.isZero() && quota.inodes.isZero())
    txn.erase(key);
  else
    txn.put(key, encodeQuota(quota));
}

// What may still be used of it.
uint64_t left(const QuotaOf& quota, Time now) {
  uint64_t most = quota.hard != 0 ? quota.hard : kUnlimitedRoom;
  if (quota.soft != 0 && quota.graceEnds != 0 && quota.graceEnds <= now.seconds)
    most = std::min(most, quota.soft);
  if (most == kUnlimitedRoom) return most;
  return most - std::min(most, quota.all());
}

}  // namespace

uint32_t quotaIdOf(const Attributes& attributes, QuotaKind kind) {
  if (kind == QuotaKind::kUser) return attributes.uid;
  return kind == QuotaKind::kGroup ? attributes.gid : attributes.project;
}

bool isCounted(QuotaKind kind, uint32_t id) {
  return kind != QuotaKind::kProject || id != kNoProject;
}

Quota quotaOf(const View& view, QuotaKind kind, uint32_t id) {
  auto bytes = view.get(quotaKey(kind, id));
  return bytes ? decodeQuota(id, *bytes) : Quota{.id = id};
}

uint64_t countInodes(const View& view) {
  uint64_t inodes = 0;
  view.forEach(quotasPrefix(QuotaKind::kUser), [&](std::string_view key, std::string_view value) {
    inodes += decodeQuota(idOfQuotaKey(key), value).inodes.used;
  });
  return inodes;
}

std::vector<Quota> quotas(const View& view, QuotaKind kind, uint32_t first, uint32_t most) {
  std::vector<Quota> found;
  view.scan(quotaKey(kind, first), quotasPrefix(kind),
            [&](std::string_view key, std::string_view value) {
              if (found.size() >= std::min(most, kQuotasAtOnce)) return false;
              found.push_back(decodeQuota(idOfQuotaKey(key), value));
              return true;
            });
  return found;
}

Quotas limitedQuotas(const View& view, QuotaOwner first, size_t most) {
  Quotas found;
  for (auto kind : kQuotaKinds) {
    if (kind < first.kind) continue;
    view.scan(quotaKey(kind, kind == first.kind ? first.id : 0), quotasPrefix(kind),
              [&](std::string_view key, std::string_view value) {
                if (found.size() == most) return false;
                auto quota = decodeQuota(idOfQuotaKey(key), value);
                if (quota.hasLimits()) found[{kind, quota.id}] = quota;
                return true;
              });
  }
  return found;
}

QuotaGrace quotaGrace(const View& view, QuotaKind kind) {
  auto bytes = view.get(quotaGraceKey(kind));
  return bytes ? decodeQuotaGrace(*bytes) : QuotaGrace{};
}

Status mayCharge(const View& view, const Command& command, const Attributes* before,
                 const Attributes* after) {
  if (ignoresQuotas(command.identity)) return Done{};
  bool refused = false;
  auto now = command.now;
  eachCharge(before, after, [&](const Charge& charge) {
    if (charge.bytes <= 0 && charge.inodes <= 0) return;
    auto quota = quotaOf(view, charge.kind, charge.id);
    refused |= refuses(quota.bytes, charge.bytes, now) || refuses(quota.inodes, charge.inodes, now);
  });
  if (refused) return Errno(EDQUOT);
  return Done{};
}

void charge(Txn& txn, const Attributes* before, const Attributes* after, Time now) {
  eachCharge(before, after, [&](const Charge& charge) {
    auto quota = quotaOf(txn, charge.kind, charge.id);
    add(quota.bytes, charge.bytes);
    add(quota.inodes, charge.inodes);
    put(txn, charge.kind, quota, now);
  });
}

Status mayEnter(const Attributes& directory, const Attributes& what) {
  bool closed = (directory.flags & FS_PROJINHERIT_FL) && directory.project != what.project;
  if (closed) return Errno(EXDEV);
  return Done{};
}

void setLimits(Txn& txn, QuotaKind kind, const Quota& limits, Time now) {
  auto quota = quotaOf(txn, kind, limits.id);
  auto set = [](QuotaOf& of, const QuotaOf& to) {
    if (of.soft != to.soft) of.graceEnds = 0;
    of.soft = to.soft;
    of.hard = to.hard;
  };
  set(quota.bytes, limits.bytes);
  set(quota.inodes, limits.inodes);
  put(txn, kind, quota, now);
}

void countElsewhere(Txn& txn, QuotaKind kind, const UsedElsewhere& used, Time now) {
  auto quota = quotaOf(txn, kind, used.id);
  quota.bytes.elsewhere = used.bytes;
  quota.inodes.elsewhere = used.inodes;
  put(txn, kind, quota, now);
}

void correctUsage(Txn& txn, QuotaKind kind, uint32_t id, int64_t bytes, int64_t inodes, Time now) {
  auto quota = quotaOf(txn, kind, id);
  add(quota.bytes, bytes);
  add(quota.inodes, inodes);
  put(txn, kind, quota, now);
}

uint64_t roomFor(const View& view, const Attributes& file, size_t clients, Time now) {
  uint64_t room = kUnlimitedRoom;
  for (auto kind : kQuotaKinds)
    if (uint32_t id = quotaIdOf(file, kind); isCounted(kind, id))
      room = std::min(room, left(quotaOf(view, kind, id).bytes, now));
  if (room == kUnlimitedRoom) return room;
  return std::min(room, std::max(room / std::max<size_t>(clients, 1), kRoomLeastBytes));
}

void countAll(Txn& txn) {
  std::map<std::pair<QuotaKind, uint32_t>, Quota> all;
  txn.forEach(kInodesPrefix, [&](std::string_view key, std::string_view value) {
    auto attributes = decodeInode(inodeOfKey(key), value).attributes;
    eachCharge(nullptr, &attributes, [&](const Charge& charge) {
      auto& quota = all[{charge.kind, charge.id}];
      quota.id = charge.id;
      add(quota.bytes, charge.bytes);
      add(quota.inodes, charge.inodes);
    });
  });
  for (auto& [who, quota] : all) put(txn, who.first, quota, {});
}

}  // namespace trainfs::mds
