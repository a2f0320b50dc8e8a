#include "mds/readers/store_read.h"

#include <kj/exception.h>

#include <exception>

#include "mds/state/model/keys.h"

namespace trainfs::mds {
namespace {

struct ReadIsTooLong final : std::exception {};

// LMDB returns a large value without touching its pages.
void faultInValue(std::string_view value) {
  constexpr size_t kPageBytesMin = 4096;
  const volatile char* bytes = value.data();
  for (size_t at = 0; at < value.size(); at += kPageBytesMin) (void)bytes[at];
  if (!value.empty()) (void)bytes[value.size() - 1];
}

// No cache is recalled for a read's access time or heat, so a result may lack the latest ones.
// Every other change of a file's atime also changes its inode record.
bool mayOutdateResult(std::string_view keyOrPrefix) {
  return !keyOrPrefix.starts_with(kTablesPrefix);
}

class KeyRecordingView final : public View {
 public:
  KeyRecordingView(const View& below, ReadSet& keys, size_t recordsMax)
      : below_(below), keys_(keys), recordsLeft_(recordsMax) {}

  std::optional<std::string_view> get(std::string_view key) const override {
    if (mayOutdateResult(key)) keys_.addKey(key);
    const auto value = below_.get(key);
    count(value.value_or(""));
    return value;
  }
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    if (mayOutdateResult(prefix)) keys_.addPrefix(prefix);
    below_.scan(from, prefix, [&](std::string_view key, std::string_view value) {
      count(value);
      return visit(key, value);
    });
  }

 private:
  void count(std::string_view value) const {
    if (recordsLeft_ == 0) throw ReadIsTooLong();
    --recordsLeft_;
    faultInValue(value);
  }

  const View& below_;
  ReadSet& keys_;
  mutable size_t recordsLeft_;
};

}  // namespace

StoreRead::Progress StoreRead::attempt(ReadLane lane, size_t recordsMax) {
  hasResult_ = false;
  keys_ = {};
  if (const auto* changes = store_.recentChanges()) position_ = changes->position();
  auto progress = Progress::kFinished;
  (void)kj::runCatchingExceptions([&] {
    try {
      const auto view = lane == ReadLane::kMemory ? store_.snapshotInMemory() : store_.snapshot();
      read(KeyRecordingView(*view, keys_, recordsMax));
      keys_.finish();
      hasResult_ = true;
    } catch (const NotInMemory&) {
      if (lane == ReadLane::kMemory) progress = Progress::kNeedsDisk;
    } catch (const ReadIsTooLong&) {
      progress = Progress::kTooLong;
    }
  });
  return progress;
}

bool StoreRead::isCurrent() const {
  const auto* changes = store_.recentChanges();
  return hasResult_ && changes != nullptr && !changes->mayAffect(keys_, position_);
}

}  // namespace trainfs::mds
