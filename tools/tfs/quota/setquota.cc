// tfs setquota: how much users, groups and projects may use.
#include <cerrno>
#include <cstring>

#include "admin/cluster/key_choice.h"
#include "admin/services/quota_client.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command.h"
#include "tfs/quota/setquota_options.h"

namespace trainfs::tfs {
namespace {

// 0, or the exit code of a complaint.
int reportSetquota(const Mount& mount, const Failure& error) {
  if (!error) return 0;
  if (!error.reasons.empty())
    return failure(kSetquota.name, mount.place() + ": " + error.message, error.code);
  if (error.code == EPERM || error.code == EACCES)
    return failure(kSetquota.name, onlyAdminMay(mount, "set quotas"), EPERM);
  return failure(kSetquota.name, mount.place() + ": " + std::strerror(error.code), error.code);
}

int setGraces(const Mount& mount, const SetquotaRequest& request) {
  QuotaKind kind = request.owner.kind;
  auto now = readQuotaGraces(mount, kind);
  if (int code = reportSetquota(mount, now.error)) return code;
  return reportSetquota(
      mount, setQuotaGrace(mount, kind, request.bytes.graceSeconds.value_or(now.graceBytesSeconds),
                           request.inodes.graceSeconds.value_or(now.graceInodesSeconds)));
}

int setLimits(const Mount& mount, const SetquotaRequest& request) {
  QuotaOwner owner = request.owner;
  auto now = readQuotas(mount, owner.kind, owner.id, owner.id);
  if (int code = reportSetquota(mount, now.error)) return code;
  Quota quota{.id = owner.id};
  if (!now.quotas.empty()) quota = now.quotas[0];
  auto error = changeLimits(request, quota);
  if (!error.empty()) return failure(kSetquota.name, error, EINVAL);
  return reportSetquota(mount, setQuota(mount, owner.kind, quota));
}

int runSetquota(int argc, char** argv) {
  auto request = parseSetquota(argc, argv);
  if (const auto exitStatus = request.report(kSetquota)) return *exitStatus;
  return forEachPlace(kSetquota.name, {request.path}, [&request](const Mount& mount) {
    return request.times ? setGraces(mount, request) : setLimits(mount, request);
  });
}

constexpr const char* kSetquotaHelp =
    R"(Usage: tfs setquota {-u | -g | -p} NAME [-b SIZE] [-B SIZE] [-i COUNT] [-I COUNT] PATH|SOURCE
       tfs setquota -t {-u | -g | -p} [-b TIME] [-i TIME] PATH|SOURCE
Sets the quota limits of a user, group or project on the file system that contains PATH. Limits
that you omit are unchanged, and 0 means no limit. Usage may exceed a soft limit during the grace
period, but may not exceed a hard limit. With -t, sets the grace periods for all users, groups or
projects. With a SOURCE, HOST[,HOST...]:/FSNAME, no mount is needed.

  -u, --user NAME        the user, by name or ID
  -g, --group NAME       the group
  -p, --projid NAME      the project (see 'tfs project')
  -b, --block-softlimit SIZE    space in KiB, or with a suffix: k M G T P E
  -B, --block-hardlimit SIZE
  -i, --inode-softlimit COUNT   number of inodes (files, directories and all other types)
  -I, --inode-hardlimit COUNT
      --delete           remove all four limits
  -t, --times            set grace periods, in seconds or in the form 1w2d3h4m5s
  -b, --block-grace TIME        grace period for space
  -i, --inode-grace TIME        grace period for inodes
      --help             print this help

Examples:
  tfs setquota -u bob -b 900G -B 1T /mnt/trainfs
  tfs setquota -p 1000 -B 10T -I 5M /mnt/trainfs
  tfs setquota -u bob -b 0 -B 0 -i 0 -I 0 /mnt/trainfs       remove all limits
  tfs setquota -t -u -b 2w -i 2w /mnt/trainfs
)";

}  // namespace

const Command kSetquota = {"setquota", "set quota limits for users, groups and projects",
                           kSetquotaHelp, runSetquota};

}  // namespace trainfs::tfs
