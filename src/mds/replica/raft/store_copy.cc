#include "mds/replica/raft/store_copy.h"

#include <kj/debug.h>
#include <stdio.h>
#include <sys/stat.h>

#include <filesystem>

#include "mds/base/durable_files.h"
#include "mds/replica/log/checkpoint_file.h"
#include "mds/replica/log/replica_marks.h"
#include "mds/replica/net/wire.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/store/lmdb_store.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kCopyAnswerMax = 30 * kj::SECONDS;

std::string unfinishedOf(const std::string& directory) {
  return directory + "/mdt.copy";
}
std::string finishedOf(const std::string& directory) {
  return directory + "/mdt.new";
}

void remove(const std::string& path) {
  std::error_code error;
  std::filesystem::remove_all(path, error);
  KJ_REQUIRE(!error, "cannot remove a path", path, error.message());
}

void rename(const std::string& from, const std::string& to, const std::string& directory) {
  KJ_SYSCALL(::rename(from.c_str(), to.c_str()), from);
  syncDirectory(directory);
}

}  // namespace

kj::Promise<uint64_t> fetchStore(const Network& network, ReplicaConnection& connection,
                                 uint64_t leaderTerm, Store& store) {
  auto& timer = network.timer;
  auto request = connection.replica.copyStoreRequest();
  request.setLeaderTerm(leaderTerm);
  auto copy = (co_await timer.timeoutAfter(kCopyAnswerMax, request.send())).getCopy();
  uint64_t bytes = 0;
  for (bool end = false; !end;) {
    auto answer = co_await timer.timeoutAfter(kCopyAnswerMax, copy.nextRequest().send());
    auto txn = store.begin();
    for (auto pair : answer.getPairs()) {
      txn->put(text(pair.getKey()), text(pair.getValue()));
      bytes += pair.getKey().size() + pair.getValue().size();
    }
    txn->commit();
    end = answer.getEnd();
  }
  KJ_REQUIRE(prefixOf(*store.snapshot()).last.index != 0,
             "the source replica has no metadata to copy");
  co_return bytes;
}

kj::Promise<void> copyStore(const Network& network, const ReplicaIdentity& identity,
                            const Member& from, std::string directory, LmdbOptions options,
                            Vote vote) {
  auto connection = co_await connectToReplica(network, identity, from);
  StoreDraft draft(directory, std::move(options));
  const uint64_t bytes = co_await fetchStore(network, *connection, 0, draft.store());
  auto last = prefixOf(*draft.store().snapshot()).last;
  if (hasReplicaMark(directory + "/mdt", ReplicaMark::kIncomplete))
    setReplicaMark(draft.path(), ReplicaMark::kIncomplete, true);
  draft.finish(vote, identity.keeper->record());
  spdlog::info("copied {} MiB of metadata from the replica at {}, up to log entry {}", bytes / kMiB,
               from.address, last.index);
}

StoreDraft::StoreDraft(std::string directory, LmdbOptions options)
    : directory_(std::move(directory)) {
  auto path = unfinishedOf(directory_);
  remove(path);
  KJ_SYSCALL(mkdir(path.c_str(), 0700), path);
  options.create = true;
  options.syncedCommits = false;
  store_ = LmdbStore::open(path, options);
}

std::string StoreDraft::path() const {
  return unfinishedOf(directory_);
}

void StoreDraft::finish(Vote vote, const IdentityRecord& identity) {
  auto path = unfinishedOf(directory_);
  {
    auto pin = store_->pin();
    store_->checkpoint(*pin, [&] {
      CheckpointFile(path).save({.appliedCount = appliedCount(pin->view()),
                                 .clean = true,
                                 .meta = pin->meta(),
                                 .vote = vote});
    });
  }
  store_.reset();
  saveIdentityRecord(path, identity);
  syncDirectory(path);
  rename(path, finishedOf(directory_), directory_);
}

void discardCopy(const std::string& directory) {
  remove(unfinishedOf(directory));
}

void adoptCopy(const std::string& directory) {
  discardCopy(directory);
  auto finished = finishedOf(directory);
  if (!std::filesystem::exists(finished)) return;
  remove(directory + "/mdt");
  rename(finished, directory + "/mdt", directory);
}

}  // namespace trainfs::mds
