// An MDS client and a data client for tests of what lies above them: they note what they are asked,
// and answer when the test says so.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "client/mds/mds_call.h"
#include "client/mds/mds_client.h"
#include "client/oss/data_client.h"

namespace trainfs::client::test {

// Every call waits in `asked` under a name like "report 7" until answered. Any thread may add one.
class Script {
 public:
  void add(std::string what, std::function<void()> answer) {
    const std::lock_guard lock(mutex_);
    asked_.push_back({std::move(what), std::move(answer)});
  }
  std::vector<std::string> asked() const {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> names;
    for (auto& entry : asked_) names.push_back(entry.what);
    return names;
  }
  // Answers the oldest call of that name; false: there is none.
  bool answer(const std::string& what) {
    std::unique_lock lock(mutex_);
    for (auto entry = asked_.begin(); entry != asked_.end(); ++entry) {
      if (entry->what != what) continue;
      auto run = std::move(entry->answer);
      asked_.erase(entry);
      lock.unlock();
      run();
      return true;
    }
    return false;
  }
  void answerAll() {
    while (!asked_.empty()) answer(asked_.front().what);
  }

 private:
  struct Entry {
    std::string what;
    std::function<void()> answer;
  };
  mutable std::mutex mutex_;
  std::deque<Entry> asked_;
};

class FakeMds final : public MdsClient {
 public:
  explicit FakeMds(Script& script) : script_(script) {}
  Node node;  // what every question about the inode is answered with
  std::vector<Operation> executed;
  std::function<DirPage(uint32_t entriesMax)> listing;  // none: no page ever comes
  int executeError = 0, openError = 0, lockError = 0;
  std::string data;  // on the MDT
  std::vector<FileLock> unlocked;
  uint64_t named = 0;  // the owner of the last lock that was asked for
  std::function<void(std::unique_ptr<MdsCall>)> onCall;  // none: such calls are not supported

  void call(std::unique_ptr<MdsCall> call) override {
    onCall ? onCall(std::move(call)) : MdsClient::call(std::move(call));
  }
  void start() override {}
  void stop() override {}
  std::optional<NoSession> waitForSession(std::chrono::milliseconds) override {
    return std::nullopt;
  }
  bool end(std::chrono::milliseconds) override { return true; }
  void checkSession() override {}
  void soon(std::function<void()> calls) override { calls(); }
  void hurry() override {}
  void servers(Answer<std::vector<HostPort>>) override {}

  void execute(Identity, Operation op, Answer<Outcome> answer, Urgency) override {
    static const char* const kNames[] = {"create", "link",     "unlink",   "rmdir",
                                         "rename", "setattr",  "setxattr", "removexattr",
                                         "report", "accessed", "write"};
    std::string name = kNames[op.index()];
    executed.push_back(std::move(op));
    script_.add(name, [this, answer] {
      if (executeError != 0) return answer(Errno(executeError));
      answer(Outcome{node});
    });
  }
  void settled(InodeId, Answer<Done> answer) override {
    script_.add("settled", [this, answer] {
      if (executeError != 0) return answer(Errno(executeError));
      answer(Done{});
    });
  }
  void lookup(InodeId, std::string, Answer<LookedUp> answer) override {
    ask("lookup", [answer](Result<Node> node) {
      answer(node ? Result<LookedUp>(LookedUp{.node = *node}) : node.error());
    });
  }
  void getattrToFill(InodeId, Answer<Node> answer) override { ask("getattrToFill", answer); }
  void wrote(InodeId, Answer<bool> answer) override {
    ask("wrote",
        [answer](Result<Node> node) { answer(node ? Result<bool>(false) : node.error()); });
  }
  void getattr(InodeId, Answer<Node> answer) override { ask("getattr", answer); }
  void grew(InodeId, uint64_t, Answer<bool> answer) override {
    script_.add("grew", [answer] { answer(false); });
  }
  void open(OpenFile file, Answer<Node> answer) override {
    script_.add(file.writing ? "open to write" : "open", [this, answer] {
      if (openError != 0) return answer(Errno(openError));
      answer(node);
    });
  }
  void instantiate(InodeId, uint8_t, Answer<Node> answer) override { ask("instantiate", answer); }
  void release(InodeId, Answer<Done> answer) override {
    script_.add("release", [answer] { answer(Done{}); });
  }
  void readdir(InodeId, uint64_t, uint32_t entriesMax, Listed, Answer<DirPage> answer) override {
    if (listing) answer(listing(entriesMax));
  }
  void readlink(InodeId, Answer<std::string>) override {}
  void read(InodeId, Answer<std::string> answer) override {
    script_.add("read", [this, answer] { answer(data); });
  }
  void getxattr(InodeId, std::string, Answer<std::string>) override {}
  void listxattr(InodeId, Answer<std::vector<std::string>>) override {}
  void names(InodeId, InodeId, NameCursor, Answer<NamesPage>) override {}
  void statfs(uint32_t, Answer<FsStats>) override {}
  std::shared_ptr<LockWait> lock(const FileLock& lock, bool, Answer<Done> answer) override {
    named = lock.owner;
    script_.add("lock", [this, answer] {
      if (lockError != 0) return answer(Errno(lockError));
      answer(Done{});
    });
    return nullptr;
  }
  void giveUp(std::shared_ptr<LockWait>) override {
    script_.add("give up", [] {});
  }
  void unlock(const FileLock& lock, Answer<Done> answer) override {
    unlocked.push_back(lock);
    script_.add("unlock", [answer] { answer(Done{}); });
  }
  void testLock(const FileLock&, Answer<std::optional<FileLock>> answer) override {
    script_.add("test lock", [answer] { answer(std::optional<FileLock>()); });
  }

 private:
  void ask(const char* what, Answer<Node> answer) {
    script_.add(what, [this, answer] { answer(node); });
  }
  Script& script_;
};

class FakeData final : public DataClient {
 public:
  explicit FakeData(Script& script) : script_(script) {}
  int error = 0;
  std::map<ObjectId, std::vector<std::byte>> objects;
  size_t syncedObjects = 0, readPieces = 0;
  uint64_t verifier = 1;  // of every object
  uint64_t spaceGrantBytes = 0;
  uint64_t objectUsedBytes = 4096;
  int withdrawals = 0;
  bool soft = false;
  FeatureLevel level = 0;
  std::function<void()> fence;  // completes the last one

  FeatureLevel featureLevel() const override { return level; }
  bool timesOutChanges() const override { return soft; }
  void fencePredecessor(std::vector<ObjectRef>, std::function<void()> done) override {
    fence = std::move(done);
  }
  void setMap(ClusterMap) override {}
  size_t localOsts() const override { return 0; }
  bool isLocal(ChainId) const override { return false; }
  void setSession(SessionId, uint32_t) override {}
  void setRemoved(uint16_t, std::vector<InodeId>) override {}
  void onStaleSession(std::function<void()>) override {}

  void read(std::vector<ReadPiece> pieces, Completion done, Unwanted unwanted) override {
    readPieces += pieces.size();
    add("read", std::move(done), [this, pieces, unwanted] {
      for (auto& piece : pieces) {
        auto& object = objects[piece.extent.object];
        for (size_t i = 0; i < piece.data.size(); ++i) {
          size_t at = piece.extent.objectOffsetBytes + i;
          piece.data[i] = at < object.size() ? object[at] : std::byte{0};
        }
      }
    });
  }
  void withdraw() override { ++withdrawals; }
  void write(std::vector<WritePiece> pieces, ChangeCompletion done, Unwanted unwanted,
             Misplaced misplaced) override {
    if (misplaced && *misplaced) return done(Errno(EIO));
    const char* name = pieces.front().isDurable ? "durable write" : "write";
    addChange(name, pieces.size(), std::move(done), [this, pieces, unwanted] {
      for (auto& piece : pieces) {
        if (piece.spaceGrantBytes != nullptr) *piece.spaceGrantBytes = spaceGrantBytes;
        auto& object = objects[piece.extent.object];
        object.resize(
            std::max<size_t>(object.size(), piece.extent.objectOffsetBytes + piece.data.size()));
        std::copy(piece.data.begin(), piece.data.end(),
                  object.begin() + static_cast<ptrdiff_t>(piece.extent.objectOffsetBytes));
      }
    });
  }
  void punchUnless(Misplaced, std::vector<ObjectExtent> extents, ChangeCompletion done) override {
    addChange("punch", extents.size(), std::move(done), [] {});
  }
  void sync(std::vector<ObjectRef> refs, ChangeCompletion done) override {
    syncedObjects = refs.size();
    addChange("sync", refs.size(), std::move(done), [] {});
  }
  void stat(std::vector<ObjectRef> refs, StatCompletion done) override {
    script_.add("stat", [this, count = refs.size(), done] {
      done(std::vector<ObjectFigures>(
          count, {.exists = true, .sizeBytes = 1, .usedBytes = objectUsedBytes}));
    });
  }
  // Blocks of zeros are holes.
  void seek(std::vector<SearchPiece> pieces, Sought sought, SeekCompletion done) override {
    script_.add("seek", [this, pieces, sought, done] {
      std::vector<uint64_t> found;
      for (auto& piece : pieces) found.push_back(firstIn(piece.extent, sought));
      done(std::move(found));
    });
  }

 private:
  uint64_t firstIn(const ObjectExtent& extent, Sought sought) {
    constexpr uint64_t kHoleBytes = 4096;
    auto& object = objects[extent.object];
    uint64_t at = extent.objectOffsetBytes;
    for (; at < object.size(); at = (at / kHoleBytes + 1) * kHoleBytes) {
      auto block = std::span(object).subspan(at / kHoleBytes * kHoleBytes);
      block = block.first(std::min<size_t>(block.size(), kHoleBytes));
      bool hole = std::ranges::all_of(block, [](std::byte byte) { return byte == std::byte{0}; });
      if (hole == (sought == Sought::kHole)) return at;
    }
    return sought == Sought::kHole ? std::max<uint64_t>(object.size(), extent.objectOffsetBytes)
                                   : kFileBytesMax;
  }
  void add(const char* what, Completion done, std::function<void()> work) {
    script_.add(what, [this, done, work] {
      if (error != 0) return done(Errno(error));
      work();
      done(Done{});
    });
  }
  void addChange(const char* what, size_t pieces, ChangeCompletion done,
                 std::function<void()> work) {
    script_.add(what, [this, pieces, done, work] {
      if (error != 0) return done(Errno(error));
      work();
      done(Verifiers(pieces, verifier));
    });
  }
  Script& script_;
};

}  // namespace trainfs::client::test
