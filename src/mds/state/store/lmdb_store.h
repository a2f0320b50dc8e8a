// The metadata store on LMDB: one environment in a directory, opened once (a lock file keeps a
// second process, or a second open in this one, out). Snapshots may be taken and dropped on any
// thread; the write transaction belongs to one. Commits wait for the disk, or, under a Journal,
// do not: then only what a checkpoint covers outlives a power cut. Facts about LMDB 0.9:
// docs/formats/mdt.md.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

inline constexpr uint64_t kTiB = 1024 * kGiB;

struct LmdbOptions {
  // The most that the store can grow to. Address space, which costs nothing until it is used: the
  // file grows with what is in it, and the map never has to. See map_size.h.
  uint64_t mapBytes = kTiB;
  // Disk kept for the store ahead of its growth, see makeRoom().
  uint64_t reserveBytes = 64 * kMiB;
  uint32_t snapshotsMax = 512;  // commits that snapshots show at a time; one more breaks the store
  bool create =
      false;  // make it if it is not there: mkfs and tests. Otherwise it must be formatted
  bool syncedCommits = true;
  // A checkpoint's: the store goes back to it before it is opened. Empty: it is as it is.
  std::string meta = {};
  // Every page is looked at before LMDB gets to follow one. As long as reading all of the store.
  bool checkPages = false;
  bool usesChecksums = true;  // false: data.sums is neither read nor changed
};

// A snapshot that can be gone back to: while it lives, none of its pages is used again.
class Pin {
 public:
  virtual ~Pin() = default;
  virtual const View& view() const = 0;
  virtual const std::string& meta() const = 0;  // names its pages; LMDB's own bytes
};

class LmdbStore final : public Store {
 public:
  using Options = LmdbOptions;

  // Throws kj::Exception that names the directory: not there, not formatted, of a newer format, in
  // use. Throws Corruption if it is damaged.
  static std::unique_ptr<LmdbStore> open(const std::string& directory, const Options& options);
  ~LmdbStore() override;

  std::unique_ptr<View> snapshot() override;
  std::unique_ptr<View> snapshotInMemory() override;
  std::unique_ptr<View> snapshotForScrub() override;
  StoreDamage& damage() override;
  // False: snapshotInMemory() cannot tell which pages are in memory, and may wait for the disk.
  bool knowsMemory() const;
  // put() throws kj::Exception, type OVERLOADED, when the map is full: drop the transaction, the
  // store goes on without it.
  std::unique_ptr<Txn> begin() override;

  // Keeps disk allocated ahead of the file's end, so that a commit needs none that others could
  // have taken, and says how much there is. kReserve: at most half of it, and neither the file
  // system nor the map has more. kNone: next to nothing. The writer's, between transactions.
  Room makeRoom() override;
  uint64_t spareBytes() const override;

  // Any thread, also beside the writer.
  std::unique_ptr<Pin> pin();
  // Makes the pinned snapshot and its checksums durable, and then calls `save`, which must make it
  // the checkpoint. One thread at a time. Throws kj::Exception: give up.
  void checkpoint(const Pin& pin, const std::function<void()>& save);
  uint64_t fileBytes() const;

  struct Environment;  // LMDB's handles; lmdb_store.cc

 private:
  explicit LmdbStore(std::unique_ptr<Environment> environment);
  std::unique_ptr<Environment> environment_;
};

// Throws unless the store has been formatted, in a version that this program knows.
void requireFormat(const View& view, std::string_view where);

}  // namespace trainfs::mds
