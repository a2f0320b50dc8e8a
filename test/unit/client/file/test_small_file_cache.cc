// What SmallFileCache fetches, when it may serve that, and what ImportAhead names to it.
#include <catch2/generators/catch_generators.hpp>

#include "client/disk_cache/disk_cache.h"
#include "client/prefetch/import_ahead.h"
#include "client/prefetch/small_file_cache.h"
#include "lib/cpp/eventually.h"
#include "lib/cpp/temp_dir.h"
#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::client::test::small_file_cache_test {

struct SmallFiles : FileFixture {
  static constexpr size_t kSizeBytes = 1000;
  Statistics statistics;
  SmallFileCache cache{files.reads(), inodes, coherence, statistics};
  std::vector<InodePtr> held;
  std::string buffer = std::string(2 * kSizeBytes, '?');
  Result<size_t> result = Errno(EINPROGRESS);

  SmallFiles() {
    layout.components[0].exists = {true, true};
    tell();
  }

  Node nodeOf(InodeId id, uint64_t sizeBytes = kSizeBytes) const {
    Node node = mds.node;
    node.attributes.inode = id;
    node.attributes.sizeBytes = sizeBytes;
    return node;
  }
  void fill(InodeId id, char letter) {
    data.objects[{id, layout.generation}].assign(kSizeBytes, static_cast<std::byte>(letter));
  }
  std::vector<InodeId> addFiles(size_t count, uint64_t sizeBytes = kSizeBytes) {
    std::vector<InodeId> ids;
    while (ids.size() < count) {
      const InodeId id = ids.emplace_back(InodeId{100 + held.size()});
      mds.node = nodeOf(id, sizeBytes);
      inodes.take(*held.emplace_back(inodes.obtain(id)), mds.node, inodes.now());
      fill(id, 'a');
    }
    return ids;
  }
  void begin(const InodePtr& file, const TransferPtr& transfer = {}) {
    result = Errno(EINPROGRESS);
    cache.read(
        file, 0, std::as_writable_bytes(std::span(buffer)),
        [this](Result<size_t> got) { result = got; }, transfer);
  }
  bool hasRead(char letter) const {
    return result && buffer.substr(0, *result) == std::string(kSizeBytes, letter);
  }
};

TEST_CASE_METHOD(SmallFiles, "small files are fetched together and served once", "[client]") {
  const auto ids = addFiles(10);
  cache.prefetch(ids);
  cache.prefetch(ids);
  REQUIRE(script.asked() == Names{"read"});
  begin(held[0]);
  CHECK(!result.ok());
  script.answerAll();
  CHECK(hasRead('a'));
  begin(held[1]);
  CHECK(hasRead('a'));
  CHECK(data.readPieces == ids.size());
  CHECK(statistics.bytesFoundAhead == 2 * kSizeBytes);
  CHECK(!cache.contains(ids[1]));
  for (uint32_t i = 0; i <= SmallFileCache::kTicksMax; ++i) cache.tick();
  CHECK(!cache.contains(ids[2]));
}

TEST_CASE_METHOD(SmallFiles, "a prefetched file is not served if it may be stale", "[client]") {
  const auto ids = addFiles(1);
  cache.prefetch(ids);
  if (GENERATE(false, true)) script.answerAll();
  SECTION("it was recalled and delegated again") {
    inodes.recall({{Kept::kData, ids[0]}});
    inodes.take(*held[0], mds.node, inodes.now());
  }
  SECTION("the lease has expired") {
    coherence.forbid();
  }
  begin(held[0]);
  if (data.readPieces == 1) script.answer("read");
  fill(ids[0], 'b');
  script.answerAll();
  CHECK(hasRead('b'));
  CHECK(statistics.bytesFoundAhead == 0);
}

TEST_CASE_METHOD(SmallFiles, "a reader does not depend on a prefetch that fails", "[client]") {
  cache.prefetch(addFiles(1));
  begin(held[0]);
  SECTION("with an error") {
    data.error = EIO;
    script.answer("read");
    data.error = 0;
  }
  SECTION("by being late") {
    cache.tick();
    cache.tick();
    CHECK(data.withdrawals == 1);
  }
  script.answerAll();
  CHECK(hasRead('a'));
  CHECK(statistics.bytesFoundAhead == 0);
}

TEST_CASE_METHOD(SmallFiles, "a prefetch leaves the memory of a withdrawn read alone", "[client]") {
  cache.prefetch(addFiles(1));
  const auto transfer = std::make_shared<Transfer>(nullptr, nullptr);
  begin(held[0], transfer);
  files.reads().withdraw(held[0], *transfer);
  script.answerAll();
  CHECK(buffer[0] == '?');
}

TEST_CASE_METHOD(SmallFiles, "a prefetched file is not read ahead a second time", "[client]") {
  constexpr uint64_t kStepBytes = ReadAhead::kKernelWindowBytes, kFileBytes = 4 * kStepBytes;
  ReadAhead readAhead(files.reads(), coherence, statistics);
  readAhead.setWindow(4 * kMiB);
  readAhead.setSource(cache);
  const auto ids = addFiles(1, kFileBytes);
  data.objects[{ids[0], layout.generation}].resize(kFileBytes);
  cache.prefetch(ids);
  script.answerAll();
  std::vector<std::byte> into(kStepBytes);
  for (uint64_t offset = 0; offset < kFileBytes; offset += kStepBytes)
    readAhead.read(held[0], offset, into, ReadAhead::Reader::kCached,
                   [](const Result<ReadAhead::Parts>& parts) { CHECK(parts.ok()); });
  CHECK(statistics.bytesReadAhead == kFileBytes);
  CHECK(statistics.bytesFoundAhead == kFileBytes);
}

TEST_CASE_METHOD(SmallFiles, "prefetched files have a limit", "[client]") {
  cache.prefetch(addFiles(1, SmallFileCache::kFileBytesLimit + 1));
  CHECK(statistics.bytesReadAhead == 0);
  cache.prefetch(addFiles(70, kMiB));
  CHECK(statistics.bytesReadAhead == SmallFileCache::kBytesMax);
  data.error = EIO;
  script.answerAll();
  const auto next = addFiles(1);
  cache.prefetch(next);
  CHECK(cache.contains(next[0]));
}

TEST_CASE_METHOD(SmallFiles, "a batch passes through the disk cache", "[client]") {
  constexpr std::chrono::seconds kBound{60};
  const trainfs::test::TempDir directory;
  const DataTags tags;
  DiskCache disk{files, coherence, tags, alarms, {directory.path(), 16 * kMiB, 1}};
  const std::shared_ptr<void> stopsAlarms(nullptr, [this](void*) { alarms.stop(); });
  REQUIRE(disk.start().empty());
  cache.setSource(disk);
  const auto ids = addFiles(10);
  const uint64_t bytes = ids.size() * kSizeBytes;
  cache.prefetch(ids);
  REQUIRE(trainfs::test::eventually([&] { return script.answer("read"); }, kBound));
  REQUIRE(trainfs::test::eventually([&] { return disk.counters().storedBytes == bytes; }, kBound));
  for (const auto& file : held) begin(file);
  CHECK(statistics.bytesFoundAhead == bytes);
  cache.prefetch(ids);
  REQUIRE(trainfs::test::eventually([&] { return disk.counters().hitBytes == bytes; }, kBound));
  disk.stop();
  CHECK(data.readPieces == ids.size());
  begin(held[0]);
  CHECK(hasRead('a'));
}

TEST_CASE_METHOD(SmallFiles, "a library reads on while its disk cache is locked", "[client]") {
  const trainfs::test::TempDir directory;
  const DataTags tags;
  disk::CacheOptions options{directory.path(), 16 * kMiB, 1, {}};
  const auto owner = disk::CacheDirectory::open(options);
  REQUIRE(std::holds_alternative<disk::CacheDirectory>(owner));
  options.mayBeLocked = true;
  DiskCache second{files, coherence, tags, alarms, options};
  const std::shared_ptr<void> stopsAlarms(nullptr, [this](void*) { alarms.stop(); });
  REQUIRE(second.start().empty());
  cache.setSource(second);
  addFiles(1);
  begin(held[0]);
  script.answerAll();
  CHECK(hasRead('a'));
}

TEST_CASE_METHOD(SmallFiles, "an import prefetches its own modules, within a limit", "[client]") {
  constexpr uint64_t kModuleBytes = 64 * kKiB;
  const std::string probe = "__init__.cpython-311-x86_64-linux-gnu.so";
  ReadAhead readAhead(files.reads(), coherence, statistics);
  readAhead.setWindow(kMiB);
  ImportAhead imports(mds, inodes, coherence, readAhead, cache);
  uint64_t pages = 0, lastInode = 1000;
  mds.listing = [&](uint32_t) {
    DirPage page{.end = true, .keepNames = true, .whole = true};
    const auto add = [&](const std::string& name) -> Node& {
      page.entries.push_back({name, lastInode, nodeOf({++lastInode}, kModuleBytes)});
      return page.entries.back().node;
    };
    if (++pages % 2 == 1) add("__pycache__").attributes.mode = S_IFDIR | 0755;
    for (const auto* name : {"a.cpython-311.pyc", "a.cpython-311.opt-1.pyc", "a.cpython-310.pyc"})
      add(name);
    return page;
  };
  imports.missed({10}, "__init__.py");
  CHECK(pages == 0);
  imports.missed({10}, probe);
  imports.missed({10}, probe);
  CHECK(pages == 2);
  CHECK(statistics.bytesReadAhead == kModuleBytes);
  const auto absent = inodes.entries().find({{10}, "__init__.abi3.so"});
  CHECK((absent && absent->target.inode == kNoInode));
  for (uint64_t package = 11; package < 100; ++package) imports.missed({package}, probe);
  CHECK(statistics.bytesReadAhead == ImportAhead::kUnreadBytesLeast);
  script.answerAll();
}

}  // namespace trainfs::client::test::small_file_cache_test
