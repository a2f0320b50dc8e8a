// fill-mdt MDT_DIRECTORY FILES: fills a stopped replica of MDT0 with empty files, for large_mdt.py.
//
// File N is /loaded/A/B/C, with A = N / 100,000, B = N / 1,000 % 100 and C = N % 1,000. The files
// get the layouts of /templates/0, /templates/1 and so on in turn, so the caller first creates
// those through a mount.
//
// The changes go through apply(), but not through the log. The caller must therefore copy the store
// to the other replicas. Nothing is synced, and an interrupted run leaves the store unusable.
#include <kj/debug.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <string>
#include <vector>

#include "mds/base/system.h"
#include "mds/replica/log/checkpoint_file.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"
#include "mds/state/store/lmdb_store.h"

namespace trainfs::mds {
namespace {

constexpr uint64_t kFilesPerDirectory = 1000, kFilesPerGroup = 100 * kFilesPerDirectory;
constexpr uint64_t kFilesPerCommit = 50'000;

// Keeps the records that sort after the inodes in memory until finish(). New inodes are then at
// the end of the tree, where LMDB fills its pages. Elsewhere it leaves them half empty.
class FillingTxn final : public Txn {
 public:
  explicit FillingTxn(Store& store) : store_(store), txn_(store.begin()) {
    txn_->scan("J", "", [&](std::string_view key, std::string_view value) {
      held_.emplace(key, value);
      return true;
    });
    for (const auto& [key, value] : held_) txn_->erase(key);
  }

  std::optional<std::string_view> get(std::string_view key) const override {
    if (!isHeld(key)) return txn_->get(key);
    const auto found = held_.find(key);
    if (found == held_.end()) return std::nullopt;
    return found->second;
  }
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    KJ_REQUIRE(!prefix.empty(), "a scan needs a prefix here");
    if (!isHeld(prefix)) return txn_->scan(from, prefix, visit);
    for (auto at = held_.lower_bound(from); at != held_.end(); ++at)
      if (!at->first.starts_with(prefix) || !visit(at->first, at->second)) return;
  }
  void put(std::string_view key, std::string_view value) override {
    if (!isHeld(key)) return txn_->put(key, value);
    held_[std::string(key)] = value;
  }
  void erase(std::string_view key) override {
    if (!isHeld(key)) return txn_->erase(key);
    held_.erase(std::string(key));
  }

  // The transaction can be used again afterwards.
  void commit() override {
    txn_->commit();
    txn_ = store_.begin();
  }
  void finish() {
    for (const auto& [key, value] : held_) txn_->put(key, value);
    txn_->commit();
  }

 private:
  static bool isHeld(std::string_view key) { return key >= "J"; }

  Store& store_;
  std::unique_ptr<Txn> txn_;
  std::map<std::string, std::string, std::less<>> held_;
};

std::vector<Layout> readTemplateLayouts(const View& view) {
  const auto directory = lookup(view, kRootInode, "templates");
  KJ_REQUIRE(directory.ok(), "the MDT has no directory /templates");
  std::vector<Layout> layouts;
  while (auto file = lookup(view, directory->attributes.inode, std::to_string(layouts.size())))
    layouts.push_back(file->layout());
  KJ_REQUIRE(!layouts.empty(), "the MDT has no file /templates/0");
  return layouts;
}

// Creates inodes as root, with consecutive numbers.
class Creator {
 public:
  explicit Creator(Txn& txn)
      : txn_(txn), now_(std::max(lastCommandTime(txn), systemTime())), next_(nextInode(txn)) {}

  InodeId directory(InodeId parent, std::string name) {
    return create({.parent = parent, .name = std::move(name), .mode = S_IFDIR | 0755});
  }
  void file(InodeId parent, std::string name, const Layout& layout) {
    create({.parent = parent, .name = std::move(name), .mode = S_IFREG | 0644, .layout = layout});
  }
  void finish() { setApplied(txn_, appliedCount(txn_) + commands_, now_); }

 private:
  InodeId create(CreateOp op) {
    op.newInode = {next_.value++};
    const Outcome outcome = mds::apply({.now = now_, .op = std::move(op)}, txn_);
    KJ_REQUIRE(outcome.error == 0, "cannot create an inode", outcome.error);
    ++commands_;
    return outcome.inode;
  }

  Txn& txn_;
  const Time now_;
  InodeId next_;
  uint64_t commands_ = 0;
};

void fillStore(Store& store, uint64_t files) {
  const auto layouts = readTemplateLayouts(*store.snapshot());
  FillingTxn txn(store);
  Creator creator(txn);
  const InodeId top = creator.directory(kRootInode, "loaded");
  InodeId group, directory;
  for (uint64_t i = 0; i < files; ++i) {
    if (i % kFilesPerGroup == 0) group = creator.directory(top, std::to_string(i / kFilesPerGroup));
    if (i % kFilesPerDirectory == 0)
      directory = creator.directory(group, std::to_string(i % kFilesPerGroup / kFilesPerDirectory));
    creator.file(directory, std::to_string(i % kFilesPerDirectory), layouts[i % layouts.size()]);
    if ((i + 1) % kFilesPerCommit == 0) txn.commit();
  }
  creator.finish();
  txn.finish();
}

void fillMdt(const std::string& directory, uint64_t files) {
  CheckpointFile file(directory);
  auto checkpoint = file.load().value_or(Checkpoint{});
  KJ_REQUIRE(checkpoint.clean, "the MDS must have run and shut down cleanly", directory);
  const auto store = LmdbStore::open(directory, {.mapBytes = kTiB, .syncedCommits = false});
  fillStore(*store, files);
  const auto pin = store->pin();
  checkpoint.appliedCount = appliedCount(pin->view());
  checkpoint.meta = pin->meta();
  store->checkpoint(*pin, [&] { file.save(checkpoint); });
}

}  // namespace
}  // namespace trainfs::mds

int main(int argc, char** argv) {
  const auto failure = kj::runCatchingExceptions([&] {
    KJ_REQUIRE(argc == 3, "usage: fill-mdt MDT_DIRECTORY FILES");
    trainfs::mds::fillMdt(std::string(argv[1]) + "/mdt",
                          kj::StringPtr(argv[2]).parseAs<uint64_t>());
  });
  KJ_IF_MAYBE (exception, failure) {
    std::fprintf(stderr, "fill-mdt: %s\n", exception->getDescription().cStr());
    return 1;
  }
  return 0;
}
