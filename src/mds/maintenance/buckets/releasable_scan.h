// Serves the scans for releasable files, which the agents repeat while space is short. Only the
// first one reads all origins; the later ones read the files that have data, and the new origins.
// Owned by the MDS event loop.
#pragma once

#include <kj/time.h>

#include <functional>
#include <string>
#include <vector>

#include "mds/maintenance/buckets/origin_scan.h"
#include "mds/maintenance/buckets/resident_index.h"

namespace trainfs::mds {

class ReleasableScan {
 public:
  // Then a scan reads all origins again. It finds the rare file that has got data in another way
  // than by a restore or an export, such as a clone whose inode was created before the last scan.
  static constexpr kj::Duration kIndexLifetime = 24 * kj::HOURS;

  struct Page {
    OriginPage origins;  // its totals are incomplete
    InodeId after, last;
    std::vector<InodeId> resident, gone;  // of all buckets
  };
  using Read = std::function<Page(const View&)>;  // for any thread

  Read begin(std::string bucket, InodeId after, kj::TimePoint now);
  // With the result of that function.
  void end(const Page& page);

  // After the command of a restore or an export.
  void noteData(InodeId file) { index_.add(file); }
  // After the command of a release. The view is current, because a restore may have followed.
  void noteRelease(const View& view, InodeId file);

 private:
  ResidentIndex index_;
  kj::TimePoint expiry_ = kj::origin<kj::TimePoint>();
};

}  // namespace trainfs::mds
