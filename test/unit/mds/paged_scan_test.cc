#include "mds/state/namespace/paged_scan.h"

#include <sys/stat.h>

#include <catch2/catch_test_macros.hpp>
#include <vector>

#include "lib/cpp/mem_store.h"
#include "mds/state/model/keys.h"

namespace trainfs::paged_scan_test {

using namespace trainfs::mds;

using InodePages = std::vector<std::vector<uint64_t>>;

// Inode 1 is a directory, and 2 to 6 are regular files.
void addScannedInodes(Store& store) {
  const auto txn = store.begin();
  for (uint64_t number = 1; number <= 6; ++number) {
    InodeRecord record;
    record.attributes.inode = {number};
    record.attributes.mode = number == 1 ? S_IFDIR : S_IFREG;
    txn->put(inodeKey({number}), encodeInode(record));
  }
  txn->commit();
}

// Each page gets a new cursor, as it does when the position crosses the network.
InodePages scannedPages(Store& store, const ScanPage::Rules& rules) {
  InodePages pages;
  InodeId position = kNoInode;
  while (pages.empty() || position != kNoInode) {
    ScanPage page(rules);
    FileCursor files(position);
    auto& found = pages.emplace_back();
    files.advance(*store.snapshot(), page, [&](const InodeRecord& record) {
      found.push_back(record.attributes.inode.value);
      page.addWork(10);
    });
    position = files.position();
  }
  return pages;
}

TEST_CASE("a paged scan visits each regular file once, whichever limit ends its pages") {
  MemStore store;
  addScannedInodes(store);
  CHECK(scannedPages(store, {}) == InodePages{{2, 3, 4, 5, 6}});
  CHECK(scannedPages(store, {.recordsMax = 3}) == InodePages{{2, 3}, {4, 5, 6}});
  CHECK(scannedPages(store, {.workMax = 25}) == InodePages{{2, 3, 4}, {5, 6}});
  CHECK(scannedPages(store, {.bytesMax = 1}).size() == 6);
}

TEST_CASE("a paged scan skips a corrupt inode only if its rules say so") {
  MemStore store;
  addScannedInodes(store);
  {
    const auto txn = store.begin();
    txn->put(inodeKey({4}), "?");
    txn->commit();
  }
  CHECK(scannedPages(store, {.recordsMax = 4, .skipsCorrupt = true}) == InodePages{{2, 3}, {5, 6}});
  CHECK_THROWS(scannedPages(store, {}));
}

TEST_CASE("a cursor after the highest inode number does not start again") {
  MemStore store;
  addScannedInodes(store);
  ScanPage page(ScanPage::Rules{});
  FileCursor files(InodeId{UINT64_MAX});
  size_t visited = 0;
  files.advance(*store.snapshot(), page, [&](const InodeRecord&) { ++visited; });
  CHECK(visited == 0);
  CHECK(files.isAtEnd());
}

}  // namespace trainfs::paged_scan_test
