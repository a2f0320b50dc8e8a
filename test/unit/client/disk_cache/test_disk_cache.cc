// DiskCache above FileIo and fake servers: when it may serve and store, and what changes a stamp.
#include <catch2/generators/catch_generators.hpp>

#include "client/disk_cache/disk_cache.h"
#include "lib/cpp/eventually.h"
#include "lib/cpp/temp_dir.h"
#include "trainfs/protocol/changes.h"
#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::client::test::disk_cache_test {

struct DiskCacheFixture : FileFixture {
  static constexpr std::chrono::seconds kBound{60};
  static constexpr uint64_t kSizeBytes = 10'000;
  trainfs::test::TempDir directory;
  DataTags tags;
  ClusterMap map{.featureLevel = kFeatureLevelMax};
  DiskCache cache{files, coherence, tags, alarms, {directory.path(), 16 * kMiB, 1}};
  std::string buffer;
  std::atomic<bool> answered{false};
  Result<size_t> result = Errno(EINPROGRESS);

  DiskCacheFixture() {
    REQUIRE(cache.start().empty());
    layout.components[0].exists = {true, true};
    for (const ChainId chain : layout.components[0].chains)
      map.osts.push_back({.index = chain.value, .active = true, .dataTag = 1});
    tags.update(map);
    tell();
    mds.node.attributes.sizeBytes = kSizeBytes;
    changeElsewhere('a');
  }
  ~DiskCacheFixture() { alarms.stop(); }
  DiskCacheFixture(const DiskCacheFixture&) = delete;
  DiskCacheFixture& operator=(const DiskCacheFixture&) = delete;

  void fillObject(char letter) {
    data.objects[{kFile, layout.generation}].assign(kSizeBytes, static_cast<std::byte>(letter));
  }
  void changeElsewhere(char letter) {
    inodes.recall({{Kept::kData, kFile}});
    fillObject(letter);
    ++mds.node.attributes.mtime.nanoseconds;
  }
  void begin(uint64_t offset, size_t bytes, const TransferPtr& transfer = {}) {
    buffer.assign(bytes, '?');
    answered = false;
    cache.read(
        inode, offset, std::as_writable_bytes(std::span(buffer)),
        [this](Result<size_t> got) { result = got, answered = true; }, transfer);
  }
  std::string finish() {
    auto step = [&] {
      script.answer("getattr");
      script.answer("read");
      return answered.load();
    };
    REQUIRE(trainfs::test::eventually(step, kBound));
    return result ? buffer.substr(0, *result) : "failed";
  }
  std::string cached(uint64_t offset, size_t bytes) {
    begin(offset, bytes);
    return finish();
  }
  void awaitStored(uint64_t bytes) const {
    REQUIRE(
        trainfs::test::eventually([&] { return cache.counters().storedBytes == bytes; }, kBound));
  }
  void awaitOstRead() {
    auto asked = [&] {
      script.answer("getattr");
      return script.asked() == Names{"read"};
    };
    REQUIRE(trainfs::test::eventually(asked, kBound));
  }
};

TEST_CASE_METHOD(DiskCacheFixture, "the disk cache fetches only the blocks that it lacks",
                 "[disk_cache]") {
  CHECK(cached(5, 10) == std::string(10, 'a'));
  awaitStored(4096);
  fillObject('b');  // shows which bytes come from the OST
  CHECK(cached(4090, 20'000) == std::string(6, 'a') + std::string(kSizeBytes - 4096, 'b'));
  awaitStored(kSizeBytes);
  const size_t requests = data.readPieces;
  CHECK(cached(0, 20'000).size() == kSizeBytes);
  CHECK(cached(kSizeBytes, 10).empty());
  CHECK(data.readPieces == requests);
}

TEST_CASE_METHOD(DiskCacheFixture, "the disk cache is not used for a file that may be changing",
                 "[disk_cache]") {
  cached(0, kSizeBytes);
  awaitStored(kSizeBytes);
  fillObject('b');
  CHECK(cached(0, 1) == "a");
  SECTION("it has changed") {
    changeElsewhere('b');
  }
  SECTION("another client writes it") {
    inodes.recall({{Kept::kData, kFile}});
    mds.node.lease = kNoInode;
  }
  SECTION("this client writes it") {
    openToWrite();
  }
  SECTION("the lease has expired") {
    coherence.forbid();
  }
  CHECK(cached(0, 1) == "b");
}

TEST_CASE_METHOD(DiskCacheFixture, "the disk cache is not used after a server has lost data",
                 "[disk_cache]") {
  cached(0, kSizeBytes);
  awaitStored(kSizeBytes);
  fillObject('b');
  auto& ost = map.osts[0];
  const DataTags::Chains itsChain{ost.index};
  ost = {.index = ost.index};  // as a new leader reports it
  CHECK(tags.update(map).empty());
  CHECK(tags.unavailable() == itsChain);
  inodes.recall({{Kept::kData, kFile}});
  CHECK(cached(0, 1) == "a");
  SECTION("the MDT was restored") {
    ++map.generation;
    tags.update(map);
  }
  SECTION("the OST returns with another tag") {
    ost = {.index = ost.index, .active = true, .dataTag = 2};
    CHECK(inodes.filesOn(tags.update(map)) == std::vector{kFile});
    CHECK(inodes.filesOn({999}).empty());
  }
  SECTION("the OST is lost") {
    ost.lost = true;
    CHECK(tags.update(map) == itsChain);
  }
  CHECK(cached(0, 1) == "b");
}

TEST_CASE_METHOD(DiskCacheFixture, "with older programs, cached data ends with the delegation",
                 "[disk_cache]") {
  if (GENERATE(false, true))
    map.featureLevel = 0;
  else
    map.osts[0].dataTag = 0;
  CHECK(tags.update(map).empty());
  cached(0, kSizeBytes);
  awaitStored(kSizeBytes);
  fillObject('b');
  CHECK(cached(0, 1) == "a");
  inodes.recall({{Kept::kData, kFile}});
  CHECK(cached(0, 1) == "b");
}

TEST_CASE_METHOD(FileFixture, "a file stays open for writing while a failed write can still arrive",
                 "[disk_cache]") {
  data.soft = true;
  openToWrite();
  data.error = EIO;
  const std::string text = "late";
  files.writes().write(inode, 0, std::as_bytes(std::span(text)), {}, [](Result<size_t>) {});
  REQUIRE(script.answer("write"));
  files.handles().close(inode, true);
  script.answerAll();
  CHECK(told() >= OpenState::Told::kWriting);
  REQUIRE(data.fence);
  std::exchange(data.fence, nullptr)();
  script.answerAll();
  CHECK(told() < OpenState::Told::kWriting);
  CHECK(!data.fence);
}

TEST_CASE_METHOD(DiskCacheFixture, "the disk cache does not store what was read across a recall",
                 "[disk_cache]") {
  begin(0, GENERATE(100, 4096));
  awaitOstRead();
  inodes.recall({{Kept::kData, kFile}});
  inodes.take(*inode, mds.node, inodes.now());
  CHECK(finish().starts_with("aaa"));
  cache.stop();
  CHECK(cache.counters().storedBytes == 0);
}

TEST_CASE_METHOD(DiskCacheFixture, "the disk cache leaves the memory of a withdrawn read alone",
                 "[disk_cache]") {
  cached(0, kSizeBytes);
  awaitStored(kSizeBytes);
  const auto transfer = std::make_shared<Transfer>(nullptr, nullptr);
  transfer->withdraw();
  begin(0, 3, transfer);
  CHECK(finish() == "failed");
  CHECK(buffer == "???");
}

TEST_CASE_METHOD(FileFixture, "every write changes the mtime that the MDS records",
                 "[disk_cache]") {
  auto& recorded = mds.node.attributes;
  recorded.mtime = recorded.ctime = {4'000'000'000, 999'999'999};  // this client's clock is behind
  openToWrite();
  data.error = GENERATE(0, EIO);
  const std::string text = "new";
  files.writes().write(inode, 0, std::as_bytes(std::span(text)), {}, [](Result<size_t>) {});
  REQUIRE(script.answer("write"));
  files.reports().report(inode, [](Status) {});
  REQUIRE(script.asked() == Names{"report"});
  auto after = recorded;
  noteWritten(after, lastReport().mtime);
  CHECK(after.mtime > recorded.mtime);
  script.answerAll();
}

}  // namespace trainfs::client::test::disk_cache_test
