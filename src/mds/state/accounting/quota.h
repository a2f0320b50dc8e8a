// What users, groups and projects use of an MDT's file system, and what they may: records under
// 'Q'. Operations count what they change, and ask before they change anything. Allocated bytes are
// those of Attributes::usedBytes, so they follow a writer's reports.
#pragma once

#include <cstdint>
#include <vector>

#include "mds/state/model/command.h"
#include "mds/state/model/quota_record.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/store/store.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::mds {

uint32_t quotaIdOf(const Attributes& attributes, QuotaKind kind);
// Project 0 is none.
bool isCounted(QuotaKind kind, uint32_t id);

Quota quotaOf(const View& view, QuotaKind kind, uint32_t id);
// Who has used something or has a limit, by id, from `first` on.
inline constexpr uint32_t kQuotasAtOnce = 4096;
std::vector<Quota> quotas(const View& view, QuotaKind kind, uint32_t first, uint32_t most);
// Who has a limit, from `first` on.
Quotas limitedQuotas(const View& view, QuotaOwner first, size_t most);
QuotaGrace quotaGrace(const View& view, QuotaKind kind);
uint64_t countInodes(const View& view);  // of all users

// An inode comes (no `before`), changes, or goes (no `after`). EDQUOT: by that its user, group or
// project would use more than it may, and who asks is not exempt from that.
Status mayCharge(const View& view, const Command& command, const Attributes* before,
                 const Attributes* after);
void charge(Txn& txn, const Attributes* before, const Attributes* after, Time now);

// How much more one of so many clients may write into files of these owners before it reports
// again: its part of what is left, but never so little that it would report each write.
// kUnlimitedRoom: as much as it likes.
uint64_t roomFor(const View& view, const Attributes& file, size_t clients, Time now);

// ext4_link(), ext4_rename(): into a directory that gives its project on comes nothing of another
// one. EXDEV: as mv(1) does then, it is to be copied.
Status mayEnter(const Attributes& directory, const Attributes& what);

// Limits, by a tool. Whoever uses more than a new soft one has his grace from now on.
void setLimits(Txn& txn, QuotaKind kind, const Quota& limits, Time now);

// Counts for the limits here.
void countElsewhere(Txn& txn, QuotaKind kind, const UsedElsewhere& used, Time now);

// What a check has found to be used beyond what is counted, or, negative, counted beyond that.
void correctUsage(Txn& txn, QuotaKind kind, uint32_t id, int64_t bytes, int64_t inodes, Time now);

// Counts every inode, in a store that was made before there were quotas.
void countAll(Txn& txn);

}  // namespace trainfs::mds
