// An MDT's part in tiering (docs/operators/tiers.md): it places new files by the rules, collects
// heat, and lists files for trainfs-manager. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "mds.capnp.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/maintenance/tiers/directory_paths.h"
#include "mds/maintenance/tiers/heat_table.h"
#include "mds/maintenance/tiers/tier_table.h"
#include "mds/state/settings/cluster_config.h"

namespace trainfs::mds {

inline constexpr size_t kInodesPerTierPage = 1024;

class TierService {
 public:
  explicit TierService(const PolicyParts& parts);

  // ---- new files; without tiers these do nothing ----

  // To be awaited before the calls below, if the rules need a path from another MDT.
  std::optional<kj::Promise<void>> fetchPathOf(InodeId directory);
  // Chooses the pools that the layout leaves open. `name` is empty for a file without one.
  void place(Layout& layout, InodeId directory, std::string_view name);
  // The same for a new layout of an existing file, which will have that size.
  void place(Layout& layout, InodeId file, std::optional<uint64_t> sizeBytes = std::nullopt);
  // True if the directory's files cannot be placed before their names are known.
  bool needsNames(InodeId directory);
  // True if the files of a new directory may be placed differently from those of its parent.
  bool dependsOnPaths() { return table_.any() && table_.hasPathRules(); }
  // The layout for an empty file that will have this size. EEXIST: the present one stays, because
  // it is the same or the user has chosen it.
  Result<Layout> layoutForSize(InodeId file, uint64_t sizeBytes);

  // ---- heat ----

  // Session.reportHeat in mds.capnp. Returns an errno.
  int reportHeat(capnp::List<rpc::FileReads>::Reader reads);
  // It is called for each file of a report.
  void onReportedRead(std::function<void(InodeId)> observer) {
    readObserver_ = std::move(observer);
  }
  // Then the time of a read also decides which files are released.
  bool hasBucketLinks() const;
  // With the reports that are not stored yet.
  tiering::Heat heatOf(const std::optional<tiering::Heat>& stored, InodeId inode) const {
    return heat_.heatOf(stored, inode);
  }
  // The value of tiering::kHeatXattr.
  Result<std::string> describeHeat(InodeId inode);

  // ---- TierService in tiers.capnp ----

  kj::Promise<Refusal> load(std::vector<PoolTier> tiers, std::string rules);
  tiering::TierState state();
  uint64_t hourMs() const { return table_.hourMs(); }
  uint64_t droppedReads() const { return heat_.dropped(); }
  struct Page {
    std::vector<tiering::FileFacts> files;
    std::vector<std::string> layouts;  // the record of each
    InodeId next;                      // none after the last page
  };
  kj::Promise<Page> scan(InodeId after);

 private:
  void applyRules(Layout& layout, InodeId directory, std::string_view name,
                  std::optional<uint64_t> sizeBytes, std::optional<Tier> ownPin);
  void applyRules(Layout& layout, const InodeRecord& file, std::optional<uint64_t> sizeBytes);
  Page readPage(InodeId after, std::vector<Way::Above>& stale);
  bool noteTracking(ClusterConfig& config);
  kj::Promise<void> followTracking();

  PolicyParts parts_;
  TierTable table_;
  DirectoryPaths paths_;
  HeatTable heat_;
  std::function<void(InodeId)> readObserver_;
};

}  // namespace trainfs::mds
