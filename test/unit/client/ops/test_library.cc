// The client library against real servers, with no mount.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>

#include "client/ops/attribute_ops.h"
#include "client/ops/directory_reader.h"
#include "lib/cpp/eventually.h"
#include "library_fixture.h"

namespace trainfs::client::test {
namespace {

using trainfs::test::eventually;

// Takes a few entries at a time, like a small getdents(2) buffer.
struct SmallSink final : ops::DirectorySink {
  bool addName(const char* name, InodeId, uint32_t, uint64_t cookie) override {
    if (free == 0) return false;
    --free;
    names.emplace_back(name);
    lastCookie = cookie;
    return true;
  }
  bool addEntry(ops::Entry entry, uint64_t cookie) override {
    return addName(entry.name.name.c_str(), entry.inode->id, 0, cookie);
  }

  size_t free = 0;
  std::vector<std::string> names;
  uint64_t lastCookie = 0;
};

std::vector<std::string> list(Program& program, InodeId directory, Listed listed) {
  constexpr size_t kEntriesAtOnce = 7;
  auto reader = std::make_shared<ops::DirectoryReader>(program.client, directory, O_RDONLY);
  SmallSink sink;
  while (sink.free != kEntriesAtOnce) {
    sink.free = kEntriesAtOnce;
    Pending<Done> copied;
    reader->read(program.call(), {sink.lastCookie, listed},
                 [&sink, answer = copied.answer()](Result<ops::DirectoryReader::Batch> batch) {
                   answer(batch ? batch->copyTo(sink) : batch.error());
                 });
    copied.value();
  }
  reader->close();
  std::ranges::sort(sink.names);
  return sink.names;
}

InodeId writeFile(Program& program, InodeId parent, const std::string& name,
                  const std::string& data) {
  auto handle = program.create(parent, name);
  program.write(handle, 0, data);
  program.close(handle);
  return handle.inode->id;
}

TEST_CASE("a program creates, writes, reads, renames and unlinks a file without a mount") {
  Servers servers;
  Program program(servers.mds(), "program");
  const InodeId directory = program.mkdir(kRootInode, "checkpoints");
  const std::string data(300 * kKiB, 'w');

  auto handle = program.create(directory, "step.tmp");
  const InodeId file = handle.inode->id;
  program.write(handle, 0, data);
  program.write(handle, 0, "end", O_APPEND | O_SYNC);
  CHECK(program.read(handle) == data + "end");
  program.close(handle);

  Pending<Done> renamed;
  ops::rename(program.call(),
              {.parent = directory, .name = "step.tmp", .newParent = kRootInode, .newName = "step"},
              renamed.answer());
  renamed.value();
  CHECK(program.lookup(directory, "step.tmp").inode == nullptr);
  auto entry = program.lookup(kRootInode, "step");
  REQUIRE(entry.inode != nullptr);
  CHECK(entry.inode->id == file);
  CHECK(entry.taken.attributes.sizeBytes == data.size() + 3);
  CHECK(entry.taken.attributes.mode == (S_IFREG | 0644));

  auto reader = program.open(file, O_RDONLY);
  CHECK(ops::chooseWriteMode(*program.call(), reader, {}, 1).errnoOrZero() == EBADF);
  Pending<Done> unlinked;
  ops::unlink(program.call(), {.parent = kRootInode, .name = "step"}, unlinked.answer());
  unlinked.value();
  CHECK(program.lookup(kRootInode, "step").inode == nullptr);
  CHECK(program.read(reader) == data + "end");
  program.close(reader);
}

TEST_CASE("another client's mutation waits until the upper cache has completed the recall") {
  Servers servers;
  const auto mds = servers.mds();
  Program reader(mds, "reader");
  const InodeId directory = reader.mkdir(kRootInode, "data");
  const InodeId file = writeFile(reader, directory, "shard", "old");
  auto cached = reader.lookup(directory, "shard");
  REQUIRE(reader.client.inodes().entries().find({directory, "shard"}).has_value());
  REQUIRE(cached.taken.current);
  Program writer(mds, "writer");
  reader.cache.hold();

  SECTION("of a file that is opened for writing") {
    Pending<ops::FileHandle> opened;
    ops::open(writer.call(), file, O_WRONLY, opened.answer());
    REQUIRE(eventually([&] { return reader.cache.droppedInode(file); }, kTimeout));
    CHECK_FALSE(opened.isReady());
    reader.cache.release();
    auto handle = opened.value();
    writer.write(handle, 0, "newer");
    writer.close(handle);
    CHECK(reader.readFile(file) == "newer");
  }
  SECTION("of a name that is renamed") {
    Pending<Done> renamed;
    ops::rename(writer.call(),
                {.parent = directory, .name = "shard", .newParent = directory, .newName = "moved"},
                renamed.answer());
    REQUIRE(eventually([&] { return reader.cache.droppedNamesIn(directory); }, kTimeout));
    CHECK_FALSE(renamed.isReady());
    reader.cache.release();
    renamed.value();
    CHECK(reader.lookup(directory, "shard").inode == nullptr);
    CHECK(reader.lookup(directory, "moved").inode == cached.inode);
  }
  CHECK(reader.client.statistics().recalls > 0);
}

TEST_CASE("a directory of several pages is listed in small steps") {
  Servers servers;
  Program program(servers.mds(), "program");
  const InodeId directory = program.mkdir(kRootInode, "many");
  std::vector<std::string> expected{".", ".."};
  for (int i = 0; i < 150; ++i) {
    expected.push_back("d" + std::to_string(i));
    program.mkdir(directory, expected.back());
  }
  std::ranges::sort(expected);
  CHECK(list(program, directory, Listed::kNodes) == expected);
  CHECK(list(program, directory, Listed::kNames) == expected);
}

TEST_CASE("the client forgets prefetched directories that a walk never reaches") {
  Servers servers;
  Program program(servers.mds(), "program");
  auto& inodes = program.client.inodes();
  const InodeId top = program.mkdir(kRootInode, "top");
  const std::vector walked{program.mkdir(top, "first"), program.mkdir(top, "second")};
  const std::vector skipped{program.mkdir(top, "third"), program.mkdir(top, "fourth")};
  auto isKnown = [&](InodeId id) { return inodes.find(id) != nullptr; };
  auto areForgotten = [&] {
    program.client.walkAhead().dropIdle();
    inodes.dropIdle();
    return std::ranges::none_of(skipped, isKnown);
  };
  for (const InodeId id : skipped) inodes.forget(id, inodes.lookupsOf(id));
  REQUIRE(eventually(areForgotten, kTimeout));

  list(program, top, Listed::kNames);
  for (const InodeId id : walked) list(program, id, Listed::kNames);
  CHECK(std::ranges::all_of(skipped, isKnown));
  CHECK(eventually(areForgotten, kTimeout));
}

TEST_CASE("calls that fail are answered with their errno and change nothing") {
  Servers servers;
  Program program(servers.mds(), "program");
  const InodeId file = writeFile(program, kRootInode, "file", "data");
  auto create = [&](const CallPtr& call, const std::string& name, int flags) {
    Pending<ops::CreatedFile> created;
    ops::create(call, kRootInode, name, DEFFILEMODE, flags, created.answer());
    return created.wait().errnoOrZero();
  };
  CHECK(create(program.call(), "file", O_WRONLY | O_EXCL) == EEXIST);
  CHECK(create(program.call(), "file", O_WRONLY | O_TRUNC) == ESTALE);
  CHECK(program.readFile(file) == "data");

  auto killed = program.call();
  killed->giveUp();
  CHECK(create(killed, "never", O_WRONLY) == EINTR);
  CHECK(program.lookup(kRootInode, "never").inode == nullptr);

  Pending<std::string> xattr;
  ops::getXattr(program.call(), file, "user.missing", xattr.answer());
  CHECK(xattr.wait().errnoOrZero() == ENODATA);
}

}  // namespace
}  // namespace trainfs::client::test
