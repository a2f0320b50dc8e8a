#include "mds/state/store/buffered_store.h"

#include <kj/debug.h>
#include <xxhash.h>

#include <algorithm>
#include <utility>

namespace trainfs::mds {
namespace {

constexpr uint64_t kBytesToOneKey = 16 * kKiB;  // the pages of a tree of four levels
// What most short transactions change at most. With less room, they would often start in vain.
constexpr size_t kShortChangesUsual = 32;

struct TransactionIsTooLong final : std::exception {};

class SavingSnapshot final : public LongSnapshot {
 public:
  explicit SavingSnapshot(std::shared_ptr<SavedValues> saved) : saved_(std::move(saved)) {}
  std::unique_ptr<View> open() override { return saved_->open(); }
  void skipTo(std::string_view key) override { saved_->skipTo(key); }

 private:
  const std::shared_ptr<SavedValues> saved_;
};

}  // namespace

class BufferedStore::Snapshot final : public View {
 public:
  // The store's mutex_ or writing_ held. What is below may have all of the buffer already, and
  // nothing later.
  Snapshot(BufferedStore& store, WriteBuffer::Version version)
      : Snapshot(store.below_.snapshot(), store, version) {}
  Snapshot(std::unique_ptr<View> below, BufferedStore& store, WriteBuffer::Version version)
      : below_(std::move(below)), buffer_(store.buffer_), version_(version) {}

  std::optional<std::string_view> get(std::string_view key) const override {
    return buffer_->get(*below_, version_, key);
  }
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    buffer_->scan(*below_, version_, from, prefix, visit);
  }

 private:
  const std::unique_ptr<View> below_;
  const std::shared_ptr<const WriteBuffer> buffer_;
  const WriteBuffer::Version version_;
};

class BufferedStore::Transaction final : public Txn {
 public:
  Transaction(BufferedStore& store, std::unique_lock<std::mutex> writing,
              std::unique_ptr<View> below)
      : store_(store),
        writing_(std::move(writing)),
        version_(store.committed_ + 1),
        view_(std::in_place, std::move(below), store, version_) {}
  ~Transaction() override {
    if (writing_) store_.buffer_->undo(version_);
  }

  std::optional<std::string_view> get(std::string_view key) const override {
    return view_->get(key);
  }
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    view_->scan(from, prefix, visit);
  }
  void put(std::string_view key, std::string_view value) override {
    store_.changes_.record(key);
    store_.buffer_->set(key, value, version_);
    digest_ += XXH3_64bits(key.data(), key.size()) * (XXH3_64bits(value.data(), value.size()) | 1);
  }
  void erase(std::string_view key) override {
    store_.changes_.record(key);
    store_.buffer_->set(key, std::nullopt, version_);
    digest_ += XXH3_64bits(key.data(), key.size());
  }
  void commit() override {
    view_.reset();
    auto writing = std::move(writing_);
    std::lock_guard lock(store_.mutex_);
    store_.committed_ = version_;
    store_.changes_.commit();
    store_.changesDigest_ += digest_;
  }

 private:
  BufferedStore& store_;
  std::unique_lock<std::mutex> writing_;  // until it is committed
  const WriteBuffer::Version version_;
  std::optional<Snapshot> view_;
  uint64_t digest_ = 0;
};

// Some operations catch all exceptions of a read, so a failure must also prevent the commit.
class BufferedStore::ShortTransaction final : public Txn {
 public:
  ShortTransaction(BufferedStore& store, std::unique_lock<std::mutex> writing)
      : store_(store), inner_(store, std::move(writing), store.below_.snapshotInMemory()) {}

  std::optional<std::string_view> get(std::string_view key) const override {
    KJ_ON_SCOPE_FAILURE(hasFailed_ = true);
    count();
    return inner_.get(key);
  }
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    KJ_ON_SCOPE_FAILURE(hasFailed_ = true);
    count();
    inner_.scan(from, prefix, [&](std::string_view key, std::string_view value) {
      count();
      return visit(key, value);
    });
  }
  void put(std::string_view key, std::string_view value) override {
    count();
    inner_.put(key, value);
  }
  void erase(std::string_view key) override {
    count();
    inner_.erase(key);
  }
  void commit() override {
    if (hasFailed_ || store_.isFull()) throw TransactionIsTooLong();
    inner_.commit();
  }

 private:
  void count() const {
    hasFailed_ |= ++records_ > kShortRecordsMax;
    if (hasFailed_) throw TransactionIsTooLong();
  }

  BufferedStore& store_;
  Transaction inner_;
  mutable size_t records_ = 0;
  mutable bool hasFailed_ = false;
};

std::unique_ptr<View> BufferedStore::snapshot() {
  std::lock_guard lock(mutex_);
  if (committed_ == 0) return below_.snapshot();
  return std::make_unique<Snapshot>(*this, committed_);
}

std::unique_ptr<View> BufferedStore::snapshotInMemory() {
  std::lock_guard lock(mutex_);
  auto below = below_.snapshotInMemory();
  if (committed_ == 0) return below;
  return std::make_unique<Snapshot>(std::move(below), *this, committed_);
}

std::unique_ptr<View> BufferedStore::snapshotForScrub() {
  std::lock_guard lock(mutex_);
  return std::make_unique<Snapshot>(below_.snapshotForScrub(), *this, committed_);
}

// A writeDown() that is in progress may save nothing for it, but writes only keys that the buffer
// has at this version.
std::unique_ptr<LongSnapshot> BufferedStore::longSnapshot() {
  std::lock_guard lock(mutex_);
  auto saved = std::make_shared<SavedValues>(below_, buffer_, committed_, saving_);
  readers_.push_back(saved);
  return std::make_unique<SavingSnapshot>(std::move(saved));
}

std::unique_ptr<Txn> BufferedStore::begin() {
  std::unique_lock writing(writing_);
  if (isFull() && !writeDown())
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "the metadata store is full"));
  return std::make_unique<Transaction>(*this, std::move(writing), below_.snapshot());
}

std::unique_ptr<Txn> BufferedStore::beginShort() {
  std::unique_lock writing(writing_, std::try_to_lock);
  if (!writing || !knowsRoom_ || isFull(kShortChangesUsual)) return nullptr;
  return std::make_unique<ShortTransaction>(*this, std::move(writing));
}

Room BufferedStore::makeRoom() {
  std::lock_guard writing(writing_);
  auto room = below_.makeRoom();
  if (isFull()) room = writeDown() ? below_.makeRoom() : Room::kNone;
  knowsRoom_ = true;
  return room;
}

bool BufferedStore::flush() {
  std::lock_guard writing(writing_);
  return writeDown();
}

// Pages are half full at least.
bool BufferedStore::isFull(size_t moreChanges) const {
  uint64_t atWorst = (buffer_->changes() + moreChanges) * kBytesToOneKey + 2 * buffer_->bytes();
  return atWorst > std::min(roomBytes_, below_.spareBytes());
}

void BufferedStore::saveOldValues(const View& present) {
  std::vector<std::weak_ptr<SavedValues>> readers;
  {
    std::lock_guard lock(mutex_);
    std::erase_if(readers_, [](const auto& reader) { return reader.expired(); });
    readers = readers_;
  }
  for (const auto& reader : readers)
    if (const auto saved = reader.lock()) saved->save(present, *buffer_);
}

bool BufferedStore::writeDown() {
  if (committed_ == 0) return true;
  knowsRoom_ = false;
  try {
    auto txn = below_.begin();
    saveOldValues(*txn);
    buffer_->writeTo(*txn);
    txn->commit();
  } catch (const kj::Exception& exception) {
    if (exception.getType() != kj::Exception::Type::OVERLOADED) throw;
    return false;
  }
  auto other = std::make_shared<WriteBuffer>();  // the old one goes after the lock
  std::lock_guard lock(mutex_);
  buffer_.swap(other);
  committed_ = 0;
  return true;
}

}  // namespace trainfs::mds
