// The records from which a client takes a mount over, and its journal of FUSE requests.
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <map>
#include <sstream>

#include "client/cache/loss_ledger.h"
#include "client/file/held_locks.h"
#include "client/mds/snapshot_pin.h"
#include "client/records/records.h"
#include "fuse_client/restart/channel.h"
#include "fuse_client/restart/request_journal.h"
#include "lib/cpp/seed.h"
#include "protocol/restart_control.h"
#include "protocol/shared_buffers.h"

namespace trainfs::client::restart_records_test {

Descriptor memoryFileWith(const std::string& bytes) {
  Descriptor file(memfd_create("test", MFD_CLOEXEC));
  REQUIRE(write(*file, bytes.data(), bytes.size()) == std::ssize(bytes));
  return file;
}

std::string bytesOfRecords(const RecordFile& records) {
  struct stat status{};
  REQUIRE(fstat(records.descriptor(), &status) == 0);
  std::string bytes(status.st_size, '\0');
  REQUIRE(pread(records.descriptor(), bytes.data(), bytes.size(), 0) == status.st_size);
  return bytes;
}

// What a successor would find if the process died now.
std::unique_ptr<RecordFile> afterCrash(const RecordFile& records) {
  return RecordFile::open(memoryFileWith(bytesOfRecords(records)));
}

// One record of each kind, in version 1 of docs/formats/client-records.md. Never change them.
struct SampleRecord {
  uint32_t kind, bytes;
  const char* hex;
};
const std::vector<SampleRecord> kSampleVersion1 = {
    {1, 312,
     "0100000000000000 0700000000000000 3900000000000000 0200000003000000 "
     "0000000000000000 010001"},
    {2, 8192, "0100000001000000 2f6d6e742f61"},
    {4, 64,
     "0b00000000000000 0c00000000000000 0e00000000000000 0100000000000000 "
     "0f00000000000000 0200000020000000 0300000000010001 01"},
    {5, 32, "0500000000000100 0600000000000000 0700000000000000 0800000000000000"},
    {6, 24, "0500000000000000 0900000000000000 0c00000000000000"},
    {7, 40,
     "0c00000000000000 0400000000000000 0300000000000000 0a00000000000000 "
     "0100000000000000"},
    {8, 16, "0c00000000000000 03"},
    {9, 32, "0c00000000000000 0200000001000000 0300000000000100 6300000000000000"},
    {10, 24, "0c00000000000000 0200000000000000 1c00000001000000"},
    {11, 40,
     "0c00000000000000 1500000000000000 6400000000000000 c700000000000000 "
     "92100000020001"},
    {12, 48,
     "0c00000000000000 1500000000000000 0000000000000000 0900000000000000 "
     "2100000000000000 921000000101"},
};

std::string sampleRecordFile(char version = 1,
                             const std::vector<SampleRecord>& samples = kSampleVersion1) {
  std::string file("tfsrcrds\1\0\0\0\4\0\0\0", 16);
  file[8] = version;
  for (const auto& [kind, bytes, hex] : samples) {
    const size_t chunk = (file.size() + RecordFile::kChunkBytes - 1) / RecordFile::kChunkBytes *
                         RecordFile::kChunkBytes;
    file.resize(chunk + RecordFile::kChunkBytes);
    std::memcpy(&file[chunk], &kind, sizeof kind);
    std::memcpy(&file[chunk + sizeof kind], &bytes, sizeof bytes);
    std::istringstream digits(hex);
    size_t at = chunk + bytes;
    for (char high = 0, low = 0; digits >> high >> low;)
      file[at++] = static_cast<char>(std::stoi(std::string{high, low}, nullptr, 16));
  }
  return file;
}

template <typename T>
T onlyRecord(RecordFile& file) {
  const auto records = file.take<T>();
  REQUIRE(records.size() == 1);
  return *records.front();
}

TEST_CASE("the snapshot in records of version 5 is read", "[restart]") {
  const std::vector<SampleRecord> sample = {{17, 24, "0a00000000000000 0b00000000000000 0c"}};
  const auto file = RecordFile::open(memoryFileWith(sampleRecordFile(5, sample)));
  file->load();
  const auto record = onlyRecord<SnapshotRecord>(*file);
  CHECK(std::tuple(record.top.value, record.sealedAtSeconds, record.sealedAtNanoseconds) ==
        std::tuple(10, 11, 12));
}

TEST_CASE("the early reads in records of version 4 are read", "[restart]") {
  const std::vector<SampleRecord> sample = {{16, 16, "0a00000000000000 0b00000000000000"}};
  const auto file = RecordFile::open(memoryFileWith(sampleRecordFile(4, sample)));
  file->load();
  const auto record = onlyRecord<EarlyReadRecord>(*file);
  CHECK(record.inode == InodeId{10});
  CHECK(record.fill == InodeId{11});
}

TEST_CASE("the lost changes in records of version 3 are read", "[restart]") {
  // A directory, its entry "lock", and a file whose rename has failed. Never change them.
  const std::vector<SampleRecord> sample = {
      {15, 288, "0a00000000000000 0000000000000000 6400000000000000 04000000"},
      {15, 288, "0a00000000000000 0b00000000000000 0000000000000000 04000004 6c6f636b"},
      {15, 288, "0c00000000000000 0c00000000000000 6400000000000000 01010000"}};
  auto file = RecordFile::open(memoryFileWith(sampleRecordFile(3, sample)));
  for (int restart = 0; restart < 2; ++restart) {
    file->load();
    const auto present = std::move(file);
    LossLedger ledger(present.get());
    ledger.inherit(nullptr);
    file = afterCrash(*present);
    CHECK(ledger.takeUnreported() == std::vector<std::string>{"<inode 0xa>/lock (creation)"});
    CHECK(ledger.refusesMoveOf({{10}, "lock"}));
    CHECK(ledger.refusesMoveOf({10}, true, {}));
    CHECK(!ledger.refusesMoveOf({12}, false, {}));
  }
}

TEST_CASE("records of version 1 are read", "[restart]") {
  MountRecords records(RecordFile::open(memoryFileWith(sampleRecordFile())));
  RecordFile& file = records.file();
  CHECK(file.generation() == 5);
  const MountRecord& mount = records.mount();
  CHECK(std::tuple(mount.root.value, mount.device, mount.restarts, mount.crashes, mount.keepsCaches,
                   mount.forgetsSingleNames) == std::tuple(7, 57, 2, 3, 1, 1));
  CHECK(offsetof(MountRecord, initRequest) == 43);
  CHECK(offsetof(MountRecord, initFlags) == 300);
  CHECK(offsetof(HandleRecord, settings) == 60);
  CHECK(records.text(TextRecord::Topic::kMountPoint) == "/mnt/a");
  const auto handle = onlyRecord<HandleRecord>(file);
  CHECK(std::tuple(handle.handle, handle.inode.value, handle.request, handle.lossMark, handle.grant,
                   handle.openFlags, handle.inodeFlags,
                   handle.backingFile) == std::tuple(11, 12, 14, 1, 15, 2, 32, 3));
  CHECK(std::tuple(handle.isDirectory, handle.cached, handle.streamed, handle.retained,
                   handle.appendOnly) == std::tuple(false, true, false, true, true));
  const auto session = onlyRecord<MdsSessionRecord>(file);
  CHECK(std::tuple(session.id.mdt(), session.epoch, session.keyId,
                   session.trustedUntilNanoseconds) == std::tuple(1, 6, 7, 8));
  const auto slot = onlyRecord<BusySlotRecord>(file);
  CHECK(std::tuple(slot.session.value, slot.slot, slot.truncated.value) == std::tuple(5, 9, 12));
  const auto lookup = onlyRecord<LookupRecord>(file);
  CHECK(std::tuple(lookup.lookups, lookup.inherited, lookup.lease.value, lookup.parent.value) ==
        std::tuple(4, 3, 10, 1));
  CHECK(onlyRecord<ChangeRecord>(file).stage == ChangeRecord::Stage::kBuffered);
  const auto object = onlyRecord<UnsyncedRecord>(file);
  CHECK(std::tuple(object.generation, object.component, object.stripe, object.chain.value,
                   object.verifier) == std::tuple(2, 1, 3, 65536, 99));
  const auto loss = onlyRecord<LossRecord>(file);
  CHECK(std::tuple(loss.count, loss.error, loss.told) == std::tuple(2, ENOSPC, 1));
  const auto locks = takeInheritedLocks(file);
  REQUIRE(locks.size() == 1);
  CHECK(std::tuple(locks[0].all.owner, locks[0].all.process) == std::tuple(21, 4242));
  CHECK(locks[0].ranges.all() == std::vector<LockRanges::Lock>{{{100, 199}, LockMode::kExclusive}});
  const auto wait = onlyRecord<LockWaitRecord>(file);
  CHECK(std::tuple(wait.name, wait.last, wait.wait, wait.kind, wait.mode) ==
        std::tuple(21, 9, 33, LockKind::kWhole, LockMode::kExclusive));
}

TEST_CASE("records of a later release are refused before the takeover", "[restart]") {
  std::string bytes = sampleRecordFile();
  bytes[8] = RecordFile::kVersion + 1;
  CHECK_THROWS_WITH(RecordFile::open(memoryFileWith(bytes)),
                    Catch::Matchers::ContainsSubstring("unmount to go back"));
}

TEST_CASE("damaged heads of records are refused or read within bounds", "[restart]") {
  SEEDED(random);
  const std::string sample = sampleRecordFile();
  int refused = 0;
  for (int round = 0; round < 100; ++round) {
    std::string bytes = sample;
    const size_t chunk = random.between(0, kSampleVersion1.size());
    bytes[(chunk * RecordFile::kChunkBytes) + random.between(0, 7)] =
        static_cast<char>(random.between(0, 255));
    if (round % 10 == 0) bytes.resize(random.between(0, bytes.size()));
    try {
      MountRecords records(RecordFile::open(memoryFileWith(bytes)));
      const size_t found =
          records.file().take<LookupRecord>().size() + takeInheritedLocks(records.file()).size();
      CHECK(found <= 3);
    } catch (const std::runtime_error&) {
      ++refused;
    }
  }
  CHECK(refused > 0);
}

TEST_CASE("a successor finds exactly the records that were in use", "[restart]") {
  SEEDED(random);
  auto file = RecordFile::create();
  std::map<uint64_t, Recorded<LookupRecord>> live;
  uint64_t last = 0;
  for (uint32_t generation = 1; generation <= 6; ++generation) {
    for (size_t adds = random.between(0, 20'000); adds > 0; --adds) {
      ++last;
      live[last] = {file.get(), {.inode = InodeId{last}, .lookups = 3 * last}};
    }
    const uint64_t keptOf = random.chance(30) ? 100'000 : random.between(1, 4);
    std::erase_if(live, [&](const auto&) { return random.between(1, keptOf) != 1; });
    file->trim();
    REQUIRE(file->count(RecordKind::kLookup) == live.size());

    auto next = afterCrash(*file);
    next->load();
    REQUIRE(next->generation() == generation);
    std::map<uint64_t, Recorded<LookupRecord>> found;
    for (auto& record : next->take<LookupRecord>()) {
      const uint64_t inode = record->inode.value;
      if (record->lookups == 3 * inode && live.contains(inode)) found[inode] = std::move(record);
    }
    REQUIRE(found.size() == live.size());
    REQUIRE(next->count(RecordKind::kLookup) == live.size());
    live = std::move(found);
    file = std::move(next);
  }
}

TEST_CASE("empty chunks give their memory back", "[restart]") {
  const auto file = RecordFile::create();
  const auto usedBytes = [&] {
    struct stat status{};
    REQUIRE(fstat(file->descriptor(), &status) == 0);
    return status.st_blocks * 512;
  };
  std::vector<Recorded<LookupRecord>> records;
  for (uint64_t inode = 1; inode <= 100'000; ++inode)
    records.emplace_back(file.get(), LookupRecord{.inode = InodeId{inode}});
  const auto full = usedBytes();
  records.clear();
  file->trim();
  CHECK(usedBytes() < full / 2);
}

TEST_CASE("a successor has the same locks under the same names", "[restart]") {
  SEEDED(random);
  const auto file = RecordFile::create();
  HeldLocks held(file.get());
  const int handle = 0;
  for (int step = 0; step < 600; ++step) {
    const uint64_t first = random.between(0, 39);
    const FileLock lock{
        .inode = InodeId{random.between(1, 2)},
        .owner = random.between(1, 2),
        .range = {first, random.chance(10) ? kLockLastByte : first + random.between(0, 5)},
        .mode = random.chance(50) ? LockMode::kShared : LockMode::kExclusive,
        .process = 7};
    const auto owner = HeldLocks::ownerOf(lock);
    if (const auto choice = random.between(0, 39); choice == 0) {
      held.close(owner);
    } else if (choice < 24) {
      const auto named = held.ask(lock, &handle);
      REQUIRE(held.granted(owner, *named));
      held.asked(owner, *named);
    } else if (const auto named = held.named(lock)) {
      held.released(owner, *named);
    }
    if (step % 5 != 0) continue;
    const auto next = afterCrash(*file);
    next->load();
    HeldLocks inherited(next.get());
    REQUIRE(inherited.inherit().empty());
    REQUIRE(inherited.all() == held.all());
    REQUIRE(next->count(RecordKind::kLock) == file->count(RecordKind::kLock));
  }
}

TEST_CASE("a successor releases the locks of an owner whose unlock had no reply", "[restart]") {
  const auto file = RecordFile::create();
  HeldLocks held(file.get());
  const FileLock lock{.inode = InodeId{5}, .kind = LockKind::kWhole, .owner = 9};
  const auto named = held.ask(lock, &lock);
  REQUIRE(held.granted(HeldLocks::ownerOf(lock), *named));
  held.asked(HeldLocks::ownerOf(lock), *named);
  const auto pin = held.pin(HeldLocks::ownerOf(lock));
  held.close(HeldLocks::ownerOf(lock));

  const auto next = afterCrash(*file);
  next->load();
  HeldLocks inherited(next.get());
  const auto unheld = inherited.inherit();
  REQUIRE(unheld.size() == 1);
  CHECK(unheld[0].all.owner == named->owner);
  CHECK(inherited.ask(lock, &lock)->owner > named->owner);
}

// A pair of sockets stands for /dev/fuse.
struct JournalFixture {
  template <typename Argument = uint64_t>
  void arrive(uint32_t opcode, uint64_t number, Argument argument = {}, uint32_t dataBytes = 0) {
    const fuse_in_header header{
        .len = static_cast<uint32_t>(sizeof header + sizeof argument + dataBytes),
        .opcode = opcode,
        .unique = number};
    std::string sent(header.len, 'x');
    std::memcpy(sent.data(), &header, sizeof header);
    std::memcpy(&sent[sizeof header], &argument, sizeof argument);
    REQUIRE(write(ends.first.descriptor(), sent.data(), sent.size()) == header.len);
    std::vector<std::byte> buffer(8192);
    REQUIRE(journal.receive(ends.second.descriptor(), buffer, spare) == header.len);
    REQUIRE(std::memcmp(buffer.data(), sent.data(), sent.size()) == 0);
  }
  // The errors of all replies so far, by request. Probes have odd numbers.
  std::map<uint64_t, int> replies() const {
    std::map<uint64_t, int> errors;
    for (fuse_out_header header{};
         recv(ends.first.descriptor(), &header, sizeof header, MSG_DONTWAIT) > 0;)
      if (header.unique % 2 == 0 && header.error != FUSE_NOTIFY_INVAL_INODE)
        errors[header.unique] = header.error;
    return errors;
  }
  std::vector<uint64_t> takeOver(const RequestJournal::Policy& policy) {
    MountRecords next(afterCrash(records.file()));
    RequestJournal successor(next);
    successor.inherit(ends.second.descriptor());
    std::vector<uint64_t> repeated;
    for (const auto& request : successor.settle(ends.second.descriptor(), policy).toRepeat)
      repeated.push_back(headerOf(request).unique);
    return repeated;
  }

  std::pair<Channel, Channel> ends = Channel::makePair();
  MountRecords records;
  RequestJournal journal{records};
  Recorded<RequestRecord> spare;
};

TEST_CASE_METHOD(JournalFixture, "a reused record counts only for its new request", "[restart]") {
  for (uint64_t number = 2; number <= 100; number += 2) {
    arrive(FUSE_LOOKUP, number);
    fuse_out_header answered{.len = sizeof answered, .unique = number};
    journal.send(ends.second.descriptor(), std::array{iovec{&answered, sizeof answered}});
    replies();
  }
  arrive(FUSE_LOOKUP, 102);
  CHECK(takeOver({}) == std::vector<uint64_t>{102});
}

TEST_CASE_METHOD(JournalFixture, "no mutation runs twice, and no request is left waiting",
                 "[restart]") {
  arrive(FUSE_LOOKUP, 2);
  arrive(FUSE_MKDIR, 4);
  arrive(FUSE_WRITE, 6, fuse_write_in{.flags = O_APPEND}, 10);
  arrive(FUSE_WRITE, 8, fuse_write_in{}, 10);
  arrive(FUSE_WRITE, 10, fuse_write_in{}, 4096);
  arrive(FUSE_FORGET, 12);
  arrive(FUSE_RELEASE, 14);
  arrive(FUSE_IOCTL, 16, fuse_ioctl_in{.cmd = TCGETS});
  arrive(FUSE_IOCTL, 18, fuse_ioctl_in{.cmd = kRestartClient, .in_size = sizeof(RestartCall)});
  arrive(FUSE_READ, 20);
  fuse_out_header answered{.len = sizeof answered, .unique = 20};
  journal.send(ends.second.descriptor(), std::array{iovec{&answered, sizeof answered}});
  replies();
  std::map<uint64_t, int> expected{{4, -EIO}, {6, -EIO}, {18, 0}};

  SECTION("on a kernel that cannot resend") {
    CHECK(takeOver({}) == std::vector<uint64_t>{2, 8, 14, 16});
    expected[10] = -EIO;
  }
  SECTION("on a kernel that resends") {
    CHECK(takeOver({.kernelResends = true}).empty());
    expected[0] = 7;  // FUSE_NOTIFY_RESEND
  }
  SECTION("after several crashes") {
    CHECK(takeOver({.kernelResends = true, .repeats = false}) == std::vector<uint64_t>{14});
    expected.insert({{2, -ENOMEM}, {8, -EIO}, {10, -EIO}, {16, -EIO}});
  }
  CHECK(replies() == expected);
}

TEST_CASE_METHOD(JournalFixture, "only its handler answers a batch with a shared buffer",
                 "[restart]") {
  for (const auto transfer : {SharedTransfer::kRead, SharedTransfer::kWrite}) {
    const unsigned command = sharedBatchCommand(transfer, 100);
    arrive(FUSE_IOCTL, transfer == SharedTransfer::kRead ? 2 : 4,
           fuse_ioctl_in{.cmd = command, .in_size = _IOC_SIZE(command)}, _IOC_SIZE(command));
  }
  CHECK(journal.pending(RequestClass::kWrite) == std::set<uint64_t>{4});
  CHECK(takeOver({.repeats = false}) == std::vector<uint64_t>{2, 4});
  CHECK(replies().empty());
}

}  // namespace trainfs::client::restart_records_test
