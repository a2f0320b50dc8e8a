// Which small files ReadAhead fetches whole, when it may serve them, and which ImportAhead names.
#include <catch2/generators/catch_generators.hpp>

#include "client/disk_cache/disk_cache.h"
#include "client/prefetch/import_ahead.h"
#include "client/prefetch/small_files.h"
#include "lib/cpp/eventually.h"
#include "lib/cpp/temp_dir.h"
#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::client::test::small_files_test {

struct WholeFiles : FileFixture {
  static constexpr size_t kSizeBytes = 1000;
  Statistics statistics;
  ReadAhead ahead{files.reads(), coherence, statistics};
  SmallFiles small{inodes, coherence, ahead};
  std::vector<InodePtr> held;
  std::string buffer = std::string(2 * kSizeBytes, '?');
  Result<std::string> result = Errno(EINPROGRESS);

  WholeFiles() {
    ahead.setWindow(4 * kMiB);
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
  void begin(const InodePtr& file, const TransferPtr& transfer = {}, bool retain = false) {
    result = Errno(EINPROGRESS);
    auto done = [this](Result<ReadAhead::Parts> parts) {
      if (!parts) return;
      std::string text;
      for (const auto& part : *parts) text.append(static_cast<char*>(part.iov_base), part.iov_len);
      result = text;
    };
    ahead.read(file, 0, std::as_writable_bytes(std::span(buffer)), ReadAhead::Reader::kUncached,
               done, transfer, retain);
  }
  bool hasRead(char letter) const { return result && *result == std::string(kSizeBytes, letter); }
};

TEST_CASE_METHOD(WholeFiles, "small files are fetched together and served once", "[client]") {
  const auto ids = addFiles(10);
  small.prefetch(ids);
  small.prefetch(ids);
  REQUIRE(script.asked() == Names{"read"});
  begin(held[0]);
  CHECK(!result.ok());
  script.answerAll();
  CHECK(hasRead('a'));
  begin(held[1]);
  CHECK(hasRead('a'));
  CHECK(data.readPieces == ids.size());
  CHECK(statistics.bytesFoundAhead == 2 * kSizeBytes);
  CHECK(!small.isUnread(ids[1]));
  ahead.drop(ids[2]);
  for (uint64_t i = 0; i < ReadAhead::kWholeRounds; ++i) ahead.dropOld();
  CHECK(small.isUnread(ids[2]));
  ahead.dropOld();
  CHECK(!small.isUnread(ids[2]));
}

TEST_CASE_METHOD(WholeFiles, "a prefetched file is not served if it may be stale", "[client]") {
  const auto ids = addFiles(1);
  small.prefetch(ids);
  if (GENERATE(false, true)) script.answerAll();
  SECTION("it was recalled and delegated again") {
    inodes.recall({{Kept::kData, ids[0]}});
    inodes.take(*held[0], mds.node, inodes.now());
  }
  SECTION("the lease has expired") {
    coherence.forbid();
  }
  begin(held[0]);
  if (script.asked().size() > 1) script.answer("read");  // the prefetch
  fill(ids[0], 'b');
  script.answerAll();
  CHECK(hasRead('b'));
  CHECK(statistics.bytesFoundAhead == 0);
}

TEST_CASE_METHOD(WholeFiles, "a reader does not depend on a prefetch that fails", "[client]") {
  small.prefetch(addFiles(1));
  begin(held[0]);
  SECTION("with an error") {
    data.error = EIO;
    script.answer("read");
    data.error = 0;
  }
  SECTION("by being late") {
    ahead.dropOld();
    ahead.dropOld();
    CHECK(data.withdrawals == 1);
  }
  script.answerAll();
  CHECK(hasRead('a'));
  CHECK(statistics.bytesFoundAhead == 0);
}

TEST_CASE_METHOD(WholeFiles, "a prefetch leaves the memory of a withdrawn read alone", "[client]") {
  small.prefetch(addFiles(1));
  const auto transfer = std::make_shared<Transfer>(nullptr, nullptr);
  begin(held[0], transfer);
  files.reads().withdraw(held[0], *transfer);
  script.answerAll();
  CHECK(buffer[0] == '?');
}

TEST_CASE_METHOD(WholeFiles, "a prefetched file is not read ahead a second time", "[client]") {
  constexpr uint64_t kStepBytes = ReadAhead::kKernelWindowBytes, kFileBytes = 4 * kStepBytes;
  const auto ids = addFiles(1, kFileBytes);
  data.objects[{ids[0], layout.generation}].resize(kFileBytes);
  small.prefetch(ids);
  script.answerAll();
  std::vector<std::byte> into(kStepBytes);
  const uint64_t first = GENERATE(0, 1);
  for (uint64_t step = first; step < first + 4; ++step)
    ahead.read(held[0], step % 4 * kStepBytes, into, ReadAhead::Reader::kCached,
               [](const Result<ReadAhead::Parts>& parts) { CHECK(parts.ok()); });
  CHECK(statistics.bytesReadAhead == kFileBytes);
  CHECK(statistics.bytesFoundAhead == kFileBytes);
}

TEST_CASE_METHOD(WholeFiles, "prefetched files do not count as the memory cache", "[client]") {
  ahead.setMemoryCache(GENERATE(0, 64) * kMiB);
  const auto ids = addFiles(1);
  auto inFlight = std::make_shared<int>();
  small.prefetch(ids, inFlight);
  CHECK(inFlight.use_count() > 1);
  script.answerAll();
  CHECK(inFlight.use_count() == 1);
  begin(held[0], {}, true);
  CHECK(hasRead('a'));
  CHECK(statistics.bytesFoundAhead == kSizeBytes);
  CHECK(statistics.memoryCacheHitBytes == 0);
  CHECK(statistics.memoryCacheBytes == 0);
}

TEST_CASE_METHOD(WholeFiles, "prefetched files have a limit", "[client]") {
  small.prefetch(addFiles(1, SmallBuffers::kFileBytesMax + 1));
  CHECK(statistics.bytesReadAhead == 0);
  small.prefetch(addFiles(70, kMiB));
  CHECK(statistics.bytesReadAhead == SmallBuffers::kBytesMax);
  CHECK(!ahead.isHalfFull());
  data.error = EIO;
  script.answerAll();
  const auto next = addFiles(1);
  small.prefetch(next);
  CHECK(small.isUnread(next[0]));
}

TEST_CASE_METHOD(WholeFiles, "a batch passes through the disk cache", "[client]") {
  constexpr std::chrono::seconds kBound{60};
  const trainfs::test::TempDir directory;
  const DataTags tags;
  DiskCache disk{files, coherence, tags, alarms, {directory.path(), 16 * kMiB, 1}};
  const std::shared_ptr<void> stopsAlarms(nullptr, [this](void*) { alarms.stop(); });
  REQUIRE(disk.start().empty());
  ahead.setSource(disk);
  const auto ids = addFiles(10);
  const uint64_t bytes = ids.size() * kSizeBytes;
  small.prefetch(ids);
  REQUIRE(trainfs::test::eventually([&] { return script.answer("read"); }, kBound));
  REQUIRE(trainfs::test::eventually([&] { return disk.counters().storedBytes == bytes; }, kBound));
  for (const auto& file : held) begin(file);
  CHECK(statistics.bytesFoundAhead == bytes);
  small.prefetch(ids);
  REQUIRE(trainfs::test::eventually([&] { return disk.counters().hitBytes == bytes; }, kBound));
  disk.stop();
  CHECK(data.readPieces == ids.size());
  begin(held[0]);
  CHECK(hasRead('a'));
}

TEST_CASE_METHOD(WholeFiles, "a library reads on while its disk cache is locked", "[client]") {
  const trainfs::test::TempDir directory;
  const DataTags tags;
  disk::CacheOptions options{directory.path(), 16 * kMiB, 1, {}};
  const auto owner = disk::CacheDirectory::open(options);
  REQUIRE(std::holds_alternative<disk::CacheDirectory>(owner));
  options.mayBeLocked = true;
  DiskCache second{files, coherence, tags, alarms, options};
  const std::shared_ptr<void> stopsAlarms(nullptr, [this](void*) { alarms.stop(); });
  REQUIRE(second.start().empty());
  ahead.setSource(second);
  addFiles(1);
  begin(held[0]);
  script.answerAll();
  CHECK(hasRead('a'));
}

TEST_CASE_METHOD(WholeFiles, "an import prefetches its own modules, within a limit", "[client]") {
  constexpr uint64_t kModuleBytes = 64 * kKiB;
  const std::string probe = "__init__.cpython-311-x86_64-linux-gnu.so";
  ImportAhead imports(mds, inodes, coherence, ahead, small);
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

}  // namespace trainfs::client::test::small_files_test
