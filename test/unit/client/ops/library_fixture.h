// Clients of real servers, without a mount, and blocking wrappers for the library's operations.
#pragma once

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <memory>
#include <mutex>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/client.h"
#include "client/ops/data_ops.h"
#include "client/ops/namespace_ops.h"
#include "client/ops/open_file.h"
#include "client/unmount.h"
#include "lib/cpp/temp_dir.h"

namespace trainfs::client::test {

inline constexpr std::chrono::seconds kTimeout{60};

// An MDS and two OSSes, run by tools/minicluster from the programs in $TRAINFS_BUILD or build/.
class Servers {
 public:
  Servers() { REQUIRE(run("up", "--osts 2") == 0); }
  ~Servers() { CHECK(run("down", "") == 0); }
  Servers(const Servers&) = delete;
  Servers& operator=(const Servers&) = delete;

  HostPort mds() {
    REQUIRE(run("status", "--json") == 0);
    HostPort address;
    for (const auto& node : nlohmann::json::parse(directory_.read("output")))
      if (node.at("name") == "mds0") REQUIRE(parseHostPort(node.at("address"), 0, address));
    return address;
  }

 private:
  int run(const std::string& verb, const std::string& options) {
    // This program is in BUILD/test/unit/client, and __FILE__ is relative to BUILD.
    auto build = std::filesystem::canonical("/proc/self/exe").parent_path() / "../../..";
    auto root = (build / __FILE__).parent_path() / "../../../..";
    setenv("TEST_MINICLUSTER", (root / "tools/minicluster").c_str(), 1);
    setenv("TRAINFS_MANAGER", "no", 1);
    setenv("TRAINFS_DEFAULT_LAYOUT", "plain", 1);
    setenv("TEST_DIRECTORY", directory_.path().c_str(), 1);
    auto command = R"("$TEST_MINICLUSTER" )" + verb + R"( "$TEST_DIRECTORY/cluster" )" + options +
                   R"( >"$TEST_DIRECTORY/output")";
    return std::system(command.c_str());  // NOLINT(bugprone-command-processor): fixed text
  }

  trainfs::test::TempDir directory_;
};

// An upper cache that stores nothing and records what it is told to drop.
class RecordingCache final : public UpperCache {
 public:
  void invalidate(Inodes::Stale stale, std::function<void()> done) override {
    {
      std::lock_guard lock(mutex_);
      inodes_.insert(stale.attributes.begin(), stale.attributes.end());
      inodes_.insert(stale.data.begin(), stale.data.end());
      for (const auto& name : stale.names) directories_.insert(name.directory);
      if (holding_) return held_.push_back(std::move(done));
    }
    done();
  }
  void invalidateAll(std::function<void()> done) override { done(); }
  void invalidatePagesLater(InodeId) override {}
  void invalidateAcls(InodeId) override {}

  bool droppedInode(InodeId inode) {
    std::lock_guard lock(mutex_);
    return inodes_.contains(inode);
  }
  bool droppedNamesIn(InodeId directory) {
    std::lock_guard lock(mutex_);
    return directories_.contains(directory);
  }
  // Forgets what was recorded. Later invalidations do not complete until release().
  void hold() {
    std::lock_guard lock(mutex_);
    inodes_.clear();
    directories_.clear();
    holding_ = true;
  }
  void release() {
    std::unique_lock lock(mutex_);
    holding_ = false;
    auto held = std::exchange(held_, {});
    lock.unlock();
    for (auto& done : held) done();
  }

 private:
  std::mutex mutex_;
  std::set<InodeId> inodes_, directories_;
  bool holding_ = false;
  std::vector<std::function<void()>> held_;
};

// The result of one operation.
template <typename T>
class Pending {
 public:
  Answer<T> answer() {
    return [promise = promise_](Result<T> result) { promise->set_value(std::move(result)); };
  }
  bool isReady() const {
    return future_.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
  }
  Result<T> wait() {
    REQUIRE(future_.wait_for(kTimeout) == std::future_status::ready);
    return future_.get();
  }
  T value() {
    auto result = wait();
    REQUIRE(result.errnoOrZero() == 0);
    return *std::move(result);
  }

 private:
  std::shared_ptr<std::promise<Result<T>>> promise_ = std::make_shared<std::promise<Result<T>>>();
  std::future<Result<T>> future_ = promise_->get_future();
};

// A program that uses the library as root.
class Program {
 public:
  Program(const HostPort& mds, const std::string& name)
      : client({.servers = {mds}, .fsname = "trainfs", .clientName = name}, {}) {
    client.start(cache);
    REQUIRE_FALSE(client.mds().waitForSession(kTimeout).has_value());
  }
  ~Program() {
    cache.release();
    CHECK(endSessions(client, kTimeout));
  }
  Program(const Program&) = delete;
  Program& operator=(const Program&) = delete;

  CallPtr call() { return std::make_shared<CallContext>(client, Identity{}, S_IWGRP | S_IWOTH); }

  // Pins the inode, as a cache would.
  ops::Entry lookup(InodeId directory, const std::string& name) {
    Pending<ops::Entry> found;
    ops::lookup(call(), directory, name, found.answer());
    return admit(found.value());
  }
  InodeId mkdir(InodeId parent, const std::string& name) {
    Pending<ops::Entry> made;
    ops::makeNode(call(), {.parent = parent, .name = name, .mode = S_IFDIR | ACCESSPERMS},
                  made.answer());
    return admit(made.value()).inode->id;
  }
  ops::FileHandle create(InodeId parent, const std::string& name) {
    Pending<ops::CreatedFile> created;
    ops::create(call(), parent, name, DEFFILEMODE, O_RDWR | O_EXCL, created.answer());
    auto file = created.value();
    admit(file.entry);
    return file.handle;
  }
  ops::FileHandle open(InodeId inode, int flags) {
    Pending<ops::FileHandle> opened;
    ops::open(call(), inode, flags, opened.answer());
    return opened.value();
  }
  void close(const ops::FileHandle& handle) {
    Pending<Done> flushed;
    ops::flush(call(), handle, 1, flushed.answer());
    flushed.value();
    ops::close(client, handle);
  }

  void write(const ops::FileHandle& handle, uint64_t offsetBytes, const std::string& data,
             int flags = 0) {
    auto context = call();
    auto mode = ops::chooseWriteMode(*context, handle, {.flags = flags}, data.size());
    REQUIRE(mode.ok());
    Pending<size_t> written;
    ops::write(context, handle, {offsetBytes, std::as_bytes(std::span(data)), *mode},
               written.answer());
    REQUIRE(written.value() == data.size());
  }
  std::string read(const ops::FileHandle& handle) {
    std::vector<std::byte> buffer(kMiB);
    Pending<std::string> text;
    auto join = [answer = text.answer()](Result<ReadAhead::Parts> parts) {
      if (!parts) return answer(parts.error());
      std::string all;
      for (auto part : *parts) all.append(static_cast<const char*>(part.iov_base), part.iov_len);
      answer(all);
    };
    ops::read(call(), handle, {.buffer = buffer}, join);
    return text.value();
  }
  std::string readFile(InodeId inode) {
    auto handle = open(inode, O_RDONLY);
    auto text = read(handle);
    close(handle);
    return text;
  }

  RecordingCache cache;
  Client client;

 private:
  ops::Entry admit(ops::Entry entry) {
    if (entry.inode) client.inodes().addLookup(entry.inode);
    return entry;
  }
};

}  // namespace trainfs::client::test
