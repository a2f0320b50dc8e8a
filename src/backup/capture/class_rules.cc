#include "backup/capture/class_rules.h"

#include <algorithm>
#include <utility>

#include "trainfs/base/clock_skew.h"

namespace trainfs::tfs {
namespace {

using backup::LinkRole;

// The MDS dates a move, and another node dates the backup.
constexpr int64_t kGuestSlackSeconds = 2 * kClockTolerance.count();

}  // namespace

backup::MemberKind ClassRules::memberKind(uint64_t inode) {
  if (const auto changed = last_.members.find(inode); changed != last_.members.end())
    return changed->second;
  return static_cast<backup::MemberKind>(members_.find(inode).value_or(0));
}

bool ClassRules::isExcluded(const std::string& path) const {
  return !path.empty() && context_.policy.isExcluded(path);
}

// A link to a directory does not override patterns, or one link to a dataset would put all of it
// into an hourly backup.
bool ClassRules::wants(const std::string& path) const {
  const auto* of = context_.policy.classOf(path);
  if (of == nullptr) return false;
  return of == &context_.of || next_.linked.contains(path) ||
         (of == &context_.policy.classes.back() && isBelowLinkedDirectory(path));
}

bool ClassRules::isBelowLinkedDirectory(std::string path) const {
  while (!next_.linked.empty() && !(path = splitLastName(path).first).empty())
    if (const auto found = next_.linked.find(path); found != next_.linked.end())
      if (found->second == LinkRole::kTarget) return true;
  return false;
}

bool ClassRules::keepsAsGuest(uint64_t inode, const std::string& path, const FormerPaths& former) {
  const auto guest = last_.guests.find(inode);
  int64_t since = former.movedSeconds;
  if (guest != last_.guests.end())
    since = std::max(since, guest->second);
  else if (!isMember(inode) && !former.isIncomplete &&
           std::ranges::none_of(former.paths, [&](const auto& each) { return wants(each); }))
    return false;
  if (since == 0) since = nowSeconds_;
  const auto* of = context_.policy.classOf(path);
  if (of == nullptr || hasBackupAfter(*of, since + kGuestSlackSeconds)) return false;
  next_.guests[inode] = since;
  return true;
}

bool ClassRules::hasBackupAfter(const backup::BackupClass& of, int64_t seconds) const {
  return std::ranges::all_of(of.destinations, [&](const std::string& destination) {
    return std::ranges::any_of(context_.statuses, [&](const backup::JobStatus& job) {
      return job.className == of.name && job.destination == destination &&
             std::cmp_greater(job.good, seconds) &&
             std::cmp_less_equal(job.good, nowSeconds_ + kGuestSlackSeconds);
    });
  });
}

bool ClassRules::addLinked(const std::string& path, LinkRole role, bool isDirectory) {
  const auto* of = context_.policy.classOf(path);
  if (of == nullptr || (of == &context_.of && !isDirectory)) return false;
  const auto [known, isNew] = next_.linked.try_emplace(path, role);
  return isNew || std::exchange(known->second, std::max(known->second, role)) < role;
}

bool ClassRules::isOnlyOnTheWay(const std::string& path) const {
  const auto found = next_.linked.find(path);
  return found != next_.linked.end() && found->second == LinkRole::kOnTheWay &&
         !isBelowLinkedDirectory(path);
}

}  // namespace trainfs::tfs
