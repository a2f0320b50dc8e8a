// An MDS with two clients, one of which holds directories and sends batches.
#pragma once

#include <catch2/catch_test_macros.hpp>
#include <functional>
#include <string>
#include <vector>

#include "fixture.h"
#include "lib/cpp/store_problems.h"
#include "mds/state/accounting/totals_ledger.h"
#include "mds/state/model/keys.h"

namespace trainfs::mds::test::holds {

using Kind = BatchedChange::Kind;
using Names = std::vector<std::string>;

inline constexpr uint32_t kUser = 1000;

inline BatchedChange createOf(InodeId inode, const std::string& name) {
  return {.kind = Kind::kCreate, .directory = kRootInode, .inode = inode, .name = name};
}
inline BatchedChange unlinkOf(InodeId inode, const std::string& name) {
  return {.kind = Kind::kUnlink, .directory = kRootInode, .inode = inode, .name = name};
}
inline BatchedChange releaseOf(InodeId inode) {
  return {.kind = Kind::kRelease, .inode = inode};
}
inline BatchedChange holdEnd() {
  return {.kind = Kind::kReturnHold, .directory = kRootInode};
}

// Client `a` takes the hold of the root directory, and `b` is the other client.
struct Cluster {
  explicit Cluster(FeatureLevel level = kLevelAsyncDirops) {
    // The floor stays at 0, because the fixture's clients do not report a level.
    change([&](Txn& txn) {
      txn.put(kFeatureLevelKey, encodeNumber(level));
      if (level >= kLevelScale) restartTotals(txn);
    });
    REQUIRE(ost.registerOst() == 0);
    a.open();
    b.open();
  }

  void change(const std::function<void(Txn&)>& edit) {
    fixture.stop();
    auto txn = fixture.store.begin();
    edit(*txn);
    txn->commit();
    txn.reset();
    fixture.start();
  }

  int hold(Client& client, uint32_t numbers = 8) {
    auto request = KJ_ASSERT_NONNULL(client.session).holdDirectoryRequest();
    request.setDirectory(kRootInode.value);
    request.setUid(kUser);
    request.setNumbers(numbers);
    request.setWritesBehind(writesBehind);
    request.setIfAlone(ifAlone);
    auto reply = request.send().wait(fixture.io.waitScope);
    if (reply.getError() != 0) return reply.getError();
    REQUIRE(reply.getLayouts().size() == numbers);
    first = {reply.getFirst()};
    return 0;
  }
  InodeId number(uint64_t index) const { return {first.value + index}; }

  static auto sending(Client& client, uint64_t sequence,
                      const std::vector<BatchedChange>& changes) {
    auto request = KJ_ASSERT_NONNULL(client.session).executeBatchRequest();
    request.setSequence(sequence);
    auto list = request.initChanges(changes.size());
    for (uint32_t i = 0; const auto& change : changes) {
      auto out = list[i++];
      out.setKind(static_cast<rpc::BatchedChange::Kind>(change.kind));
      out.setDirectory(change.directory.value);
      out.setInode(change.inode.value);
      out.setName(change.name.c_str());
      out.setOtherDirectory(change.otherDirectory.value);
      out.setNewName(change.newName.c_str());
      out.setReplaced(change.replaced.value);
      out.setUid(kUser);
      out.setPermissions(0640);
      out.setWriting(true);
      out.setTarget(kj::StringPtr(change.target.c_str()).asBytes());
      out.initAttributes().setMask(change.attributes.mask);
      out.getAttributes().setMode(change.attributes.mode);
      out.getAttributes().initMtime().setSeconds(change.attributes.mtime.seconds);
      out.initTime().setSeconds(change.time.seconds);
      out.initReport().setInode(change.inode.value);
      out.getReport().setSizeBytes(change.report.sizeBytes);
    }
    return request.send();
  }
  auto send(Client& client, uint64_t sequence, const std::vector<BatchedChange>& changes) {
    return sending(client, sequence, changes).wait(fixture.io.waitScope);
  }
  int batch(const std::vector<BatchedChange>& changes) {
    return send(a, ++batches, changes).getError();
  }

  kj::Promise<int> lookingUp(const std::string& name) {
    auto request = KJ_ASSERT_NONNULL(b.session).lookupRequest();
    request.setParent(kRootInode.value);
    request.setName(name.c_str());
    return request.send().then([](auto reply) { return int{reply.getError()}; });
  }
  // The request of `b` waits, and `a` is asked for its hold.
  void awaitRecall(kj::Promise<int>& request) {
    fixture.until([&] { return !a.notes->holdRecalls.empty(); });
    fixture.settle();
    REQUIRE_FALSE(request.poll(fixture.io.waitScope));
  }
  Names problems() { return problemsOf(*fixture.store.snapshot()); }

  Fixture fixture;
  OstClient ost{fixture, 0};
  Client a{fixture, "a"}, b{fixture, "b"};
  InodeId first;
  uint64_t batches = 0;
  bool writesBehind = false, ifAlone = false;
};

inline auto askingPosition(Connection& tool) {
  auto request = tool.mds.changelogPositionRequest();
  request.setRecallHolds(true);
  return request.send();
}

}  // namespace trainfs::mds::test::holds
