// What the metadata code needs of a key-value store: ordered byte keys, snapshots, one writer.
// Implemented by lmdb_store (the only file that knows LMDB), buffered_store and test/lib/cpp/mem_store.
#pragma once

#include <kj/exception.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lmdb/page_errors.h"
#include "mds/state/store/store_damage.h"

namespace trainfs::mds {

class RecentChanges;

// A consistent view. Used by one thread at a time. Views returned stay valid until the view's next
// change (Txn) or its end (snapshot).
class View {
 public:
  using Visit = std::function<bool(std::string_view key, std::string_view value)>;
  using Step = std::function<bool(std::string_view key, std::optional<std::string_view> value)>;
  template <typename Decode>
  using Decoded = std::invoke_result_t<Decode, std::string_view, std::string_view>;

  virtual ~View() = default;
  virtual std::optional<std::string_view> get(std::string_view key) const = 0;
  // Visits keys >= from in order while they start with `prefix` and `visit` returns true. `from` is
  // not less than `prefix`. `visit` must not change the store: collect, then change.
  virtual void scan(std::string_view from, std::string_view prefix, const Visit& visit) const = 0;
  // Like scan() without a prefix, but `step` may also get absent keys, without a value. A view of a
  // LongSnapshot can have millions of them in a row, and so its reader can stop among them.
  virtual void walk(std::string_view from, const Step& step) const {
    scan(from, "", [&](std::string_view key, std::string_view value) { return step(key, value); });
  }

  // Calls `visit(key, value)` for all keys that start with `prefix`.
  void forEach(std::string_view prefix, auto visit) const {
    scan(prefix, prefix, [&](auto key, auto value) {
      visit(key, value);
      return true;
    });
  }
  // The results of `decode(key, value)` for all keys that start with `prefix`.
  template <typename Decode>
  auto collect(std::string_view prefix, Decode decode) const {
    std::vector<Decoded<Decode>> all;
    forEach(prefix, [&](auto key, auto value) { all.push_back(decode(key, value)); });
    return all;
  }
  // The same for only the first key that scan() would visit.
  template <typename Decode>
  std::optional<Decoded<Decode>> first(std::string_view from, std::string_view prefix,
                                       Decode decode) const {
    std::optional<Decoded<Decode>> found;
    scan(from, prefix, [&](auto key, auto value) {
      found = decode(key, value);
      return false;
    });
    return found;
  }
  bool hasAny(std::string_view prefix) const {
    return first(prefix, prefix, [](auto, auto) { return true; }).has_value();
  }
};

// The write transaction. Dropped without commit() it leaves no trace.
class Txn : public View {
 public:
  virtual void put(std::string_view key, std::string_view value) = 0;
  virtual void erase(std::string_view key) = 0;  // a missing key is fine
  // Seen by snapshots taken from now on. Whether it is durable is the store's matter. Throws
  // kj::Exception when the disk refuses: of type OVERLOADED when it is full, and nothing has
  // changed then; any other, and the store is unusable.
  virtual void commit() = 0;
};

// What may still be written.
enum class Room {
  kPlenty,
  kReserve,  // changes that free something, or change little
  kNone,
};

// The store is done for: what it answers does not follow from what is in it.
class StoreBroken final : public kj::Exception {
 public:
  explicit StoreBroken(kj::Exception&& what) : kj::Exception(kj::mv(what)) {}
};

// Shows another view, which may be replaced between calls.
struct ForwardingView final : View {
  std::optional<std::string_view> get(std::string_view key) const override {
    return target->get(key);
  }
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    target->scan(from, prefix, visit);
  }
  void walk(std::string_view from, const Step& step) const override { target->walk(from, step); }

  std::shared_ptr<const View> target;
};

// The store at one moment, for a reader that may take hours or stall. Used by one thread at a time.
class LongSnapshot {
 public:
  virtual ~LongSnapshot() = default;
  // Every view shows the same moment. Drop it before waiting for anything: like a snapshot, it
  // stops the reuse of pages. Throws kj::Exception if the store has cancelled the snapshot.
  virtual std::unique_ptr<View> open() = 0;
  // The reader will not look at keys before this one again.
  virtual void skipTo(std::string_view /*key*/) {}
};

class Store {
 public:
  virtual ~Store() = default;
  virtual std::unique_ptr<View> snapshot() = 0;  // any thread
  virtual std::unique_ptr<Txn> begin() = 0;      // one at a time; it stays on its thread
  // For a thread that must not wait. Null if the store is busy, or it is time for makeRoom(). Its
  // calls throw if they would need the disk or take long, and commit() then throws too.
  virtual std::unique_ptr<Txn> beginShort() { return nullptr; }
  // Any thread. The default holds a snapshot, which does not suit an LMDB store that is written.
  virtual std::unique_ptr<LongSnapshot> longSnapshot() {
    struct Held final : LongSnapshot {
      std::unique_ptr<View> open() override { return std::make_unique<ForwardingView>(view); }
      ForwardingView view;
    };
    auto held = std::make_unique<Held>();
    held->view.target = snapshot();
    return held;
  }
  // Any thread. It and its view throw NotInMemory instead of waiting for the disk.
  virtual std::unique_ptr<View> snapshotInMemory() { return snapshot(); }
  // Any thread. Its view verifies every page anew, and gives a checksum to one that has none.
  virtual std::unique_ptr<View> snapshotForScrub() { return snapshot(); }
  // A view that meets a damaged page notes it here, and throws Corruption.
  virtual StoreDamage& damage() { return damage_; }
  // The sum of a hash of each change since the store was opened. Any thread.
  virtual uint64_t changesDigest() const { return 0; }
  // Null: the store does not record them.
  virtual const RecentChanges* recentChanges() const { return nullptr; }
  // The writer asks before it takes on more.
  virtual Room makeRoom() { return Room::kPlenty; }
  // By how much it may grow and still have plenty, as makeRoom() found last. Not beside that.
  virtual uint64_t spareBytes() const { return UINT64_MAX; }

 private:
  StoreDamage damage_;
};

}  // namespace trainfs::mds
