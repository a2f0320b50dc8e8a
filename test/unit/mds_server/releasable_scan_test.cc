// The scans for releasable files, and their index.
#include "mds/maintenance/buckets/releasable_scan.h"

#include <vector>

#include "unit/mds/origins/origin_fixture.h"

namespace trainfs::mds::releasable_scan_test {

using Files = std::vector<InodeId>;

struct ScanFixture : OriginFixture {
  ReleasableScan scans;
  kj::TimePoint time = kj::origin<kj::TimePoint>();
  size_t pages = 0;  // of the last scan

  Files scan(const std::string& bucket = "corpus") {
    Files files;
    InodeId after;
    for (pages = 0; pages == 0 || after != kNoInode; ++pages) {
      const auto page = scans.begin(bucket, after, time)(*view());
      scans.end(page);
      for (const auto& file : page.origins.files) files.push_back(file.inode);
      after = page.origins.next;
    }
    return files;
  }
  // Copies the records of a file to new inode numbers.
  Files multiply(InodeId file, size_t count) {
    Files copies;
    const std::string inode(*view()->get(inodeKey(file)));
    const auto origin = recordOf(file);
    change([&](Txn& txn) {
      while (copies.size() < count) {
        copies.push_back({++lastCopy});
        txn.put(inodeKey(copies.back()), inode);
        putOrigin(txn, copies.back(), origin);
      }
    });
    return copies;
  }
  uint64_t lastCopy = 1'000'000;
};

TEST_CASE("only the first scan for releasable files reads the released ones", "[mds]") {
  ScanFixture fs;
  fs.multiply(fs.linked, 8 * kOriginsPerPageMax);
  fs.restore(fs.linked);
  CHECK(fs.scan("other").empty());
  CHECK(fs.pages == 9);
  CHECK(fs.scan() == Files{fs.linked});
  CHECK(fs.pages == 2);

  Files all = fs.multiply(fs.linked, 2 * kOriginsPerPageMax);
  all.insert(all.begin(), fs.linked);
  CHECK(fs.scan() == all);
  CHECK(fs.scan() == all);
  CHECK(fs.pages == 4);
}

TEST_CASE("scans for releasable files follow restores, releases and writes", "[mds]") {
  ScanFixture fs;
  CHECK(fs.scan().empty());
  const auto stale = fs.scans.begin("corpus", kNoInode, fs.time)(*fs.view());
  fs.restore(fs.linked);
  SECTION("a restore is noted, also during a scan and before the end of an earlier release") {
    fs.scans.noteData(fs.linked);
    fs.scans.end(stale);
    fs.scans.noteRelease(*fs.view(), fs.linked);
  }
  SECTION("the index expires") {
    fs.time += ReleasableScan::kIndexLifetime;
  }
  CHECK(fs.scan() == Files{fs.linked});

  const InodeId clone = fs.clone(fs.linked, "clone", true);
  CHECK(fs.scan() == Files{fs.linked, clone});
  REQUIRE(fs.error(ReleaseOp{clone}, fs.writer) == 0);
  REQUIRE(fs.release(clone) == 0);
  fs.scans.noteRelease(*fs.view(), clone);
  CHECK(fs.scan() == Files{fs.linked});
  fs.openAndClose(fs.linked);
  CHECK(fs.scan().empty());
}

TEST_CASE("a file without an origin leaves the index of resident files", "[mds]") {
  ScanFixture fs;
  fs.restore(fs.linked);
  CHECK(fs.scan() == Files{fs.linked});
  const auto origin = fs.recordOf(fs.linked);
  fs.multiply(fs.linked, 1);
  fs.change([&](Txn& txn) { txn.erase(originKey(fs.linked)); });
  const Files others = fs.scan();
  // A scan would find this origin only by the file's bit.
  fs.change([&](Txn& txn) { putOrigin(txn, fs.linked, origin); });
  CHECK(fs.scan() == others);
}

TEST_CASE("the index of resident files covers no gap, and nothing once it is full", "[mds]") {
  ResidentIndex index(2);
  for (const uint64_t number : {63, 64, 1023, 1024}) index.add({number});
  index.cover({10}, {2000});
  CHECK(index.covered() == kNoInode);
  index.cover(kNoInode, {1023});
  CHECK(index.list({63}, 10) == Files{{64}, {1023}});
  CHECK(index.list(kNoInode, 1) == Files{InodeId{63}});
  index.remove({1024});
  index.add({5000});
  CHECK(index.covered() == InodeId{1023});
  index.add({9000});
  CHECK(index.covered() == kNoInode);
}

}  // namespace trainfs::mds::releasable_scan_test
