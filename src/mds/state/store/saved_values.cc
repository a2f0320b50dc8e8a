#include "mds/state/store/saved_values.h"

#include <kj/debug.h>

#include <array>
#include <utility>

namespace trainfs::mds {
namespace {

constexpr WriteBuffer::Version kSavedVersion = 1;  // of every value in memory
constexpr uint64_t kSavedKeyOverheadBytes = 192;   // the nodes of a WriteBuffer

// In the scratch store, a key that did not exist has an empty value.
std::string encodeSavedValue(WriteBuffer::Value value) {
  return value ? std::string("=").append(*value) : std::string();
}

WriteBuffer::Value decodeSavedValue(std::string_view bytes) {
  return bytes.empty() ? std::nullopt : WriteBuffer::Value(bytes.substr(1));
}

[[noreturn]] void failLongSnapshot(const std::string& text) {
  kj::throwFatalException(
      kj::Exception(kj::Exception::Type::FAILED, __FILE__, __LINE__, kj::heapString(text)));
}

}  // namespace

// The layers above the store hide it in this order: the buffer, the memory, the scratch store. The
// writer may add to the memory meanwhile, but only values that `present_` has too.
class SavedValues::PastView final : public View {
 public:
  // The store is opened first, so the state has the old value of every change that it shows.
  explicit PastView(const SavedValues& owner)
      : present_(owner.below_.snapshot()),
        buffer_(owner.buffer_),
        version_(owner.version_),
        state_(owner.state()),
        scratch_(state_.scratch ? state_.scratch->snapshot() : nullptr) {
    if (!state_.failure.empty()) failLongSnapshot(state_.failure);
  }

  std::optional<std::string_view> get(std::string_view key) const override {
    if (const auto change = buffer_->find(key, version_)) return change->value;
    if (const auto change = state_.memory->find(key, kSavedVersion)) return change->value;
    if (const auto saved = scratch_ ? scratch_->get(key) : std::nullopt)
      return decodeSavedValue(*saved);
    return present_->get(key);
  }

  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    merge(from, prefix, [&](std::string_view key, WriteBuffer::Value value) {
      return !value || visit(key, *value);
    });
  }

  void walk(std::string_view from, const Step& step) const override { merge(from, "", step); }

 private:
  using Head = std::optional<WriteBuffer::Change>;
  static constexpr size_t kLayers = 3;

  Head firstIn(size_t layer, std::string_view from) const {
    if (layer == 0) return buffer_->firstFrom(from, version_);
    if (layer == 1) return state_.memory->firstFrom(from, kSavedVersion);
    if (!scratch_) return std::nullopt;
    return scratch_->first(from, "", [](std::string_view key, std::string_view value) {
      return WriteBuffer::Change{key, decodeSavedValue(value)};
    });
  }

  void merge(std::string_view from, std::string_view prefix, const Step& step) const {
    std::array<Head, kLayers> heads;
    Head least;
    const auto findLeast = [&] {
      least.reset();
      for (const auto& head : heads)
        if (head && (!least || head->key < least->key)) least = head;
    };
    for (size_t i = 0; i < kLayers; ++i) heads[i] = firstIn(i, from);
    findLeast();
    bool goesOn = true;
    const auto stepToLeast = [&] {
      goesOn = step(least->key, least->value);
      if (!goesOn) return;
      const auto behind = std::string(least->key) + '\0';
      for (size_t i = 0; i < kLayers; ++i)
        if (heads[i] && heads[i]->key == least->key) heads[i] = firstIn(i, behind);
      findLeast();
    };
    present_->scan(from, prefix, [&](std::string_view key, std::string_view value) {
      while (goesOn && least && least->key < key) stepToLeast();
      if (goesOn && least && least->key == key)
        stepToLeast();
      else if (goesOn)
        goesOn = step(key, value);
      return goesOn;
    });
    while (goesOn && least && least->key.starts_with(prefix)) stepToLeast();
  }

  const std::unique_ptr<View> present_;
  const std::shared_ptr<const WriteBuffer> buffer_;
  const WriteBuffer::Version version_;
  const State state_;
  const std::unique_ptr<View> scratch_;
};

std::unique_ptr<View> SavedValues::open() const {
  return std::make_unique<PastView>(*this);
}

void SavedValues::skipTo(std::string_view key) {
  const MutexLock lock(mutex_);
  state_.firstKey = key;
}

SavedValues::State SavedValues::state() const {
  const MutexLock lock(mutex_);
  return state_;
}

void SavedValues::save(const View& present, const WriteBuffer& changes) {
  State next = state();
  if (!next.failure.empty()) return;
  const auto failure = kj::runCatchingExceptions([&] { saveOrThrow(next, present, changes); });
  const MutexLock lock(mutex_);
  state_.scratch = next.scratch;
  KJ_IF_MAYBE (exception, failure) {
    state_ = {};
    state_.failure =
        std::string("the MDT cannot keep the metadata that has changed during this read: ") +
        exception->getDescription().cStr() +
        "; free space on its disk, or try again when less is changing";
  }
}

void SavedValues::saveOrThrow(State& state, const View& present, const WriteBuffer& changes) {
  WriteBuffer& memory = *state.memory;
  std::unique_ptr<Txn> scratch = state.scratch ? state.scratch->begin() : nullptr;
  changes.forEachKey([&](std::string_view key) {
    if (key < state.firstKey || memory.find(key, kSavedVersion)) return;
    const uint64_t usedBytes = memory.bytes() + (memory.changes() * kSavedKeyOverheadBytes);
    if (!scratch && usedBytes < options_.memoryBytes)
      return memory.set(key, present.get(key), kSavedVersion);
    if (!scratch) {
      if (!options_.openScratch) failLongSnapshot("it exceeds the memory limit");
      state.scratch = options_.openScratch();
      scratch = state.scratch->begin();
    }
    if (!scratch->get(key)) scratch->put(key, encodeSavedValue(present.get(key)));
  });
  if (!scratch) return;
  scratch->commit();
  scratch.reset();
  if (state.scratch->makeRoom() != Room::kPlenty)
    failLongSnapshot("it takes more than half of the free space");
}

}  // namespace trainfs::mds
