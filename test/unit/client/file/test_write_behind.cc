// Write-behind: when buffers leave, their order, space grants, and what a successor sends.
#include <unistd.h>

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <random>

#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::client::test::write_behind_test {

constexpr auto kBehind = WriteBack::Mode::kBehind;

// The file has one object, and a first write has brought the grant.
struct Behind : FileFixture {
  explicit Behind(uint64_t grantBytes = 32 * kMiB) {
    alarms.stop();
    layout.components[0] = {
        .stripeBytes = kMiB, .stripeCount = 1, .chains = {ChainId{0}}, .exists = {true}};
    tell();
    openToWrite();
    files.writeBack().session(0)->hasConsent = true;
    data.spaceGrantBytes = grantBytes;
    REQUIRE_FALSE(put(0, "-"));
    script.answerAll();
  }
  ~Behind() { script.answerAll(); }

  // Returns whether the write is acknowledged at once.
  bool put(uint64_t offset, std::string text) {
    auto kept = std::make_shared<std::string>(std::move(text));
    auto answered = std::make_shared<bool>(false);
    files.writes().write(inode, offset, std::as_bytes(std::span(*kept)),
                         {.mayBeHeldBack = true, .holding = kBehind},
                         [kept, answered](Result<size_t> written) { *answered = written.ok(); });
    return *answered;
  }
  int close() {
    int error = EINPROGRESS;
    files.syncs().flush(inode, true, handle, [&](Status status) { error = status.errnoOrZero(); });
    script.answerAll();
    return error;
  }
};

TEST_CASE("a write leaves at once, and those behind it become whole frames") {
  Behind f;
  REQUIRE(f.put(0, std::string(8 * kKiB, 'x')));
  CHECK(f.script.asked() == Names{"write"});
  for (uint64_t at = 8 * kKiB; at < 3 * kMiB; at += 8 * kKiB)
    REQUIRE(f.put(at, std::string(8 * kKiB, 'x')));
  CHECK(f.script.asked().size() == 4);
}

TEST_CASE("a write waits for the reply to an earlier one that it overlaps") {
  Behind f;
  REQUIRE(f.put(0, "first"));
  REQUIRE(f.put(2, "second"));
  f.files.writeBack().flush(f.inode, [] {});
  CHECK(f.script.asked() == Names{"write"});
  CHECK(f.close() == 0);
  CHECK(f.read(0, 8) == "fisecond");
}

// The file is synced, and the mount expects the next fsync.
struct BehindAfterSync : Behind {
  BehindAfterSync() {
    data.level = kLevelSmallFiles;
    beginSync();
    script.answerAll();
  }
  void beginSync() {
    error = EINPROGRESS;
    files.syncs().sync(inode, handle, [this](Status status) { error = status.errnoOrZero(); });
  }
  // The requests of an fsync, one round trip after another.
  Names requestsOfSync() {
    Names all;
    for (beginSync(); !script.asked().empty(); script.answer(all.back()))
      all.push_back(script.asked().front());
    return all;
  }

  int error = 0;
};

TEST_CASE("small writes and their fsync are one request to the OST") {
  BehindAfterSync f;
  for (int round = 0; round < 2; ++round) {
    REQUIRE(f.put(0, "small"));
    REQUIRE(f.put(5, " file"));
    CHECK(f.requestsOfSync() == Names{"durable write", "report"});
    CHECK(f.error == 0);
  }
  REQUIRE(f.data.objects.size() == 1);
  CHECK(std::ranges::equal(f.data.objects.begin()->second,
                           std::as_bytes(std::span(std::string_view("small file")))));
}

TEST_CASE("an fsync reports the error of its durable write") {
  BehindAfterSync f;
  REQUIRE(f.put(0, "small"));
  f.data.error = ENOSPC;
  CHECK(f.requestsOfSync().front() == "durable write");
  CHECK(f.error == ENOSPC);
}

TEST_CASE("after a small write without fsync, the next leaves at once and is synced as usual") {
  BehindAfterSync f;
  REQUIRE(f.put(0, "closed"));
  CHECK(f.close() == 0);
  REQUIRE(f.put(0, "again"));
  CHECK(f.script.asked() == Names{"write"});
  CHECK(f.requestsOfSync() == Names{"write", "sync", "report"});
}

TEST_CASE("a durable write does not hide the loss of an earlier one") {
  BehindAfterSync f;
  f.write(0, "lost");
  f.data.verifier = 2;
  f.files.writes().write(f.inode, 4, std::as_bytes(std::span("kept")), {.syncFollows = true},
                         [](Result<size_t> written) { CHECK(written.ok()); });
  REQUIRE(f.script.answer("durable write"));
  CHECK(f.requestsOfSync().front() == "sync");
  CHECK(f.error == EIO);
}

TEST_CASE("below feature level 16, no write is durable") {
  BehindAfterSync f;
  f.data.level = kLevelSmallFiles - 1;
  REQUIRE(f.put(0, "small"));
  CHECK(f.requestsOfSync() == Names{"write", "sync", "report"});
}

// The second MiB of the file is in an object that does not exist yet, on the same chain.
struct BehindWithNewObject : Behind {
  BehindWithNewObject() {
    layout.components[0] = {.stripeBytes = kMiB,
                            .stripeCount = 2,
                            .chains = {ChainId{0}, ChainId{0}},
                            .exists = {true, false}};
    tell();
    {
      const MutexLock lock(innerState(*inode).mutex);
      innerState(*inode).layout = mds.node.layout;
    }
    REQUIRE(put(kMiB, "new"));
    REQUIRE_FALSE(hasObject());
  }
  bool hasObject() const {
    const MutexLock lock(innerState(*inode).mutex);
    return innerState(*inode).layout->components[0].exists[1];
  }
};

// Archivers skip the data of a file without blocks.
TEST_CASE("a file has blocks while its very first write is buffered") {
  Behind f;
  f.layout.components[0].exists = {false};
  f.tell();
  {
    const MutexLock lock(innerState(*f.inode).mutex);
    innerState(*f.inode).layout = f.mds.node.layout;
  }
  REQUIRE(f.put(0, std::string(100'000, 'x')));
  CHECK(f.present().usedBytes >= 100'000);
}

TEST_CASE("a read finds a buffered first write to an object") {
  BehindWithNewObject f;
  std::string text = "???";
  f.files.reads().read(f.inode, kMiB, std::as_writable_bytes(std::span(text)),
                       [](Result<size_t> bytes) { CHECK(bytes.ok()); });
  f.script.answerAll();
  CHECK(text == "new");
  CHECK(f.hasObject());
}

TEST_CASE("a report names the object of a buffered first write only if that succeeds") {
  BehindWithNewObject f;
  const bool fails = GENERATE(false, true);
  f.data.error = fails ? EIO : 0;
  f.files.reports().report(f.inode, [](Status) {});
  f.script.answerAll();
  CHECK(f.lastReport().sizeBytes == kMiB + 3);
  CHECK(f.lastReport().exists.size() == (fails ? 0 : 1));
  CHECK(f.close() == (fails ? EIO : 0));
}

TEST_CASE("no more is buffered than the OST has granted") {
  Behind f(2 * kMiB);
  REQUIRE(f.put(0, std::string(kMiB, 'x')));
  REQUIRE(f.put(kMiB, std::string(kMiB, 'x')));
  f.data.spaceGrantBytes = 0;
  CHECK_FALSE(f.put(2 * kMiB, "waits"));
  f.script.answerAll();
  f.data.error = ENOSPC;
  CHECK_FALSE(f.put(3 * kMiB, "refused"));
  f.script.answerAll();
  CHECK(f.present().sizeBytes == (2 * kMiB) + 5);
  CHECK(f.close() == 0);
}

TEST_CASE("a new session has neither the consent nor the grants of the old one") {
  Behind f;
  f.files.writeBack().lose(0);
  CHECK_FALSE(f.put(0, "without either"));
  f.script.answerAll();
  CHECK_FALSE(f.put(0, "without consent"));
}

TEST_CASE("random writes behind make the file that synchronous ones would") {
  Behind f;
  std::mt19937 random(Catch::getSeed());
  std::string expected(3 * kMiB, '\0');
  expected[0] = '-';
  uint64_t size = 1;
  for (int i = 0; i < 300; ++i) {
    const std::string text(1 + (random() % (1U << (random() % 21))),
                           static_cast<char>(1 + (i % 100)));
    const uint64_t at = random() % (expected.size() - text.size());
    expected.replace(at, text.size(), text);
    size = std::max(size, at + text.size());
    if (!f.put(at, text)) f.script.answerAll();
    if (random() % 4 == 0) f.script.answer("write");
  }
  REQUIRE(f.close() == 0);
  CHECK((f.read(0, expected.size()) == expected.substr(0, size)));
}

TEST_CASE("a chain that does not reply leaves buffers to the others") {
  WriteSession session;
  for (const uint32_t chain : {0U, 1U}) session.endRenewal({.grants = {{{chain}, 0, kGiB}}});
  const auto charge = [&](uint32_t chain, size_t buffersMax) {
    const WriteSession::Charge one{{chain}, kMiB, 1};
    return session.charge({&one, 1}, buffersMax);
  };
  for (size_t i = 0; i < WriteBack::kHeldOfChainMax; ++i)
    REQUIRE(charge(0, WriteBack::kHeldOfChainMax));
  CHECK_FALSE(charge(0, WriteBack::kHeldOfChainMax));
  CHECK(charge(1, WriteBack::kHeldOfChainLeast));
}

// One process of a mount, as far as its buffers go.
struct Process {
  explicit Process(std::unique_ptr<RecordFile> file) : records(std::move(file)) {}
  ~Process() { script.answerAll(); }

  // Returns whether a write buffer was available to receive it into.
  bool hold(uint64_t offset, const std::string& text) {
    const auto received = WriteBuffers::behind(writeBack.buffers().takeForReceiving(80));
    auto bytes = std::as_bytes(std::span(text));
    if (received) bytes = {received->data, std::ranges::copy(bytes, received->data).out};
    const WritePiece piece{{kObject, {}, offset, text.size()}, bytes};
    const Layout layout{kObject.generation,
                        {{.stripeCount = 1, .chains = {ChainId{0}}, .exists = {true}}}};
    const MutexLock lock(innerState(*inode).mutex);
    REQUIRE(writeBack.hold(inode, innerState(*inode).held, layout, {&piece, 1},
                           WriteBack::Mode::kGather, writeBack.session(0),
                           received) == WriteBack::Outcome::kHeld);
    adopted += std::ranges::count(innerState(*inode).held, received, &HeldWrite::buffer);
    return received != nullptr;
  }
  // A successor's view of the same memory.
  std::unique_ptr<RecordFile> pass() const {
    auto file = RecordFile::open(Descriptor(dup(records->descriptor())));
    file->load();
    return file;
  }
  size_t inherit() {
    inherited = records->take<ChangeRecord>();
    size_t taken = 0;
    for (auto& record : inherited) taken += writeBack.inherit(inode, record) ? 1 : 0;
    return taken;
  }

  static constexpr ObjectId kObject{kFile, 1};
  std::unique_ptr<RecordFile> records;
  Script script;
  FakeMds mds{script};
  FakeData data{script};
  Alarms alarms;
  WriteBack writeBack{mds, data, alarms, records.get()};
  InodePtr inode = std::make_shared<Inode>(kFile, records.get());
  std::vector<Recorded<ChangeRecord>> inherited;
  ptrdiff_t adopted = 0;  // writes that have kept the buffer in which they arrived
};

TEST_CASE("a successor sends buffered writes in order, and only in their session") {
  const uint64_t session = GENERATE(5, 6);
  Process first(RecordFile::create());
  first.writeBack.noteSession({5});
  std::string expected(kMiB - 1, 'a');
  for (size_t i = 0; i < expected.size(); i += 1000) expected[i] = static_cast<char>(i / 1000);
  first.hold(0, expected);
  first.writeBack.flush(first.inode, [] {});
  first.hold(10, "later");
  expected.replace(10, 5, "later");

  Process second(first.pass());
  REQUIRE(second.inherit() == 2);
  bool flushed = false;
  second.writeBack.flush(second.inode, [&] { flushed = true; });
  second.writeBack.resume(second.inode);
  CHECK(second.script.asked().empty());
  second.writeBack.noteSession({session});
  second.data.fence();
  CHECK(second.script.asked() == (session == 5 ? Names{"write"} : Names{}));
  second.script.answerAll();
  CHECK(flushed);
  CHECK(innerState(*second.inode).losses.untold() == (session != 5));
  if (session != 5) expected.clear();
  CHECK(std::ranges::equal(second.data.objects[Process::kObject],
                           std::as_bytes(std::span(expected))));
}

TEST_CASE("large writes at any offset keep their buffers, also for a successor") {
  std::mt19937 random(Catch::getSeed());
  const uint64_t start = GENERATE(0, 48, kMiB / 2, kMiB - 48);
  Process first(RecordFile::create());
  first.writeBack.noteSession({5});
  first.data.level = kLevelSmallFiles;
  std::string expected(start, '\0');
  for (const size_t bytes : {kMiB, kMiB, kMiB, size_t{100}, kMiB, kMiB - 4000}) {
    std::string text(bytes, '\0');
    for (size_t i = 0; i < bytes; i += 7) text[i] = static_cast<char>(random());
    CHECK(first.hold(expected.size(), text) == (expected.size() != start));
    expected += text;
  }
  // Just after an aligned MiB, nearly all of a write belongs into the buffer of the one before.
  CHECK((start == 48 ? first.adopted == 0 : first.adopted >= 2));

  Process second(first.pass());
  Process& sender = GENERATE(false, true) ? second : first;
  if (&sender == &second) {
    REQUIRE(second.inherit() == innerState(*first.inode).held.size());
    second.writeBack.noteSession({5});
    second.writeBack.resume(second.inode);
    second.data.fence();
  }
  sender.writeBack.flush(sender.inode, [] {});
  sender.script.answerAll();
  CHECK(std::ranges::equal(sender.data.objects[Process::kObject],
                           std::as_bytes(std::span(expected))));
}

TEST_CASE("nothing is received into write buffers below feature level 16") {
  Process process(RecordFile::create());
  process.data.level = kLevelSmallFiles - 1;
  process.hold(48, std::string(kMiB, 'x'));
  CHECK_FALSE(process.hold(kMiB + 48, std::string(kMiB, 'x')));
}

TEST_CASE("receiving leaves buffers for copies, and ends with the large writes") {
  const auto records = RecordFile::create();
  const auto buffers = std::make_shared<WriteBuffers>(records.get());
  std::vector<WriteBuffers::Buffer> taken(WriteBuffers::kUsedWhileReceivingMax - 1);
  std::ranges::generate(taken, [&] { return buffers->take(); });
  buffers->noteLargeWrite();
  auto last = buffers->takeForReceiving(80);
  CHECK(last != nullptr);
  CHECK(buffers->takeForReceiving(80) == nullptr);
  CHECK(buffers->take() != nullptr);
  last = nullptr;
  buffers->trim();
  CHECK(buffers->takeForReceiving(80) == nullptr);
}

TEST_CASE("buffers are void once a process that does not know them has had the records") {
  Process first(RecordFile::create());
  first.hold(0, "stale");
  first.pass();
  Process third(first.pass());
  CHECK(third.inherit() == 0);
}

TEST_CASE("buffers survive a successor that dies before it has taken the records") {
  Process first(RecordFile::create());
  first.hold(0, "kept");
  const Process second(first.pass());
  Process third(second.pass());
  CHECK(third.inherit() == 1);
}

// The bytes are those of docs/formats/client-records.md. Never change them.
TEST_CASE("a stored write buffer is sent") {
  constexpr size_t kChunk = RecordFile::kChunkBytes;
  const auto file = RecordFile::create();
  const auto store = [&](size_t offset, const std::vector<uint32_t>& words) {
    const size_t bytes = words.size() * sizeof(uint32_t);
    REQUIRE(pwrite(file->descriptor(), words.data(), bytes, static_cast<off_t>(offset)) ==
            static_cast<ssize_t>(bytes));
  };
  REQUIRE(ftruncate(file->descriptor(), 8 * kChunk) == 0);
  store(kChunk, {8, 16, 0, 0, 7, 0, 3, 2});
  store(2 * kChunk, {0, 1, 0, 1, 5, 0, 9, 0, 7, 0, 1, 0, 0, 0, 0x100000, 0, 0x30000, 0x30004});
  if (GENERATE(false, true)) {  // version 5
    store(8, {5});
    store((2 * kChunk) + 72, {0xcfffe, 0});
    store((7 * kChunk) + 0x1fffc, {0x61610000});
    store((2 * kChunk) + 0x10000, {0x6161});
  } else {
    store((3 * kChunk) + 0x10000, {0x61616161});
  }
  auto loaded = RecordFile::open(Descriptor(dup(file->descriptor())));
  loaded->load();
  Process next(std::move(loaded));
  REQUIRE(next.inherit() == 1);
  next.writeBack.noteSession({5});
  next.writeBack.resume(next.inode);
  next.data.fence();
  next.script.answerAll();
  const auto& object = next.data.objects[Process::kObject];
  REQUIRE(object.size() == 0x130004);
  CHECK(std::ranges::count(object, std::byte{'a'}) == 4);
}

}  // namespace trainfs::client::test::write_behind_test
