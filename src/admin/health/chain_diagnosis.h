// The base of the health checks of replicated chains and of parity groups: it collects findings
// about the whole file system. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "admin/cluster/cluster.h"
#include "admin/cluster/mounts.h"
#include "admin/health/diagnosis.h"
#include "admin/health/rebuilds.h"
#include "admin/output/plain_text.h"

namespace trainfs::tfs {

class ChainDiagnosis {
 public:
  ChainDiagnosis(const Mount& mount, const ClusterStatus& status, bool ofGroups)
      : status_(status),
        progress_(progressOf(status, ofGroups)),
        source_(shellWord(mount.source)),
        path_(mount.point.empty() ? "MOUNTPOINT" : shellWord(mount.point)),
        noun_(ofGroups ? " parity groups " : " chains ") {}

  std::vector<HealthFinding> findings;

 protected:
  void add(Severity severity, const char* kind, std::string cause, std::string effect,
           std::string remedy) {
    findings.push_back({.severity = severity,
                        .kind = kind,
                        .target = status_.fsname,
                        .cause = std::move(cause),
                        .effect = std::move(effect),
                        .remedy = std::move(remedy)});
  }
  // "2 of 80 chains lack a copy; not serving: OST 3"
  std::string describe(const ChainTally& rows, size_t total, const std::string& condition) const {
    auto text = std::to_string(rows.count) + " of " + std::to_string(total) + noun_ + condition;
    if (!rows.absentOsts.empty()) text += "; not serving: " + ostList(rows.absentOsts);
    return text;
  }
  std::string findLost() const { return "tfs find " + path_ + " -type f -lost"; }

  const ClusterStatus& status_;
  const RebuildProgress progress_;
  const std::string source_, path_;  // quoted for the shell

 private:
  const char* const noun_;
};

}  // namespace trainfs::tfs
