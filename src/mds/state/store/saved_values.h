// The values that keys had when a long snapshot began. The store's writer saves each before it
// first changes the key: in memory up to a limit, and then in a scratch store
// (docs/design/recovery.md).
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "mds/state/store/store.h"
#include "mds/state/store/write_buffer.h"
#include "trainfs/base/mutex.h"
#include "trainfs/types.h"

namespace trainfs::mds {

struct SavedValuesOptions {
  uint64_t memoryBytes = 64 * kMiB;  // for each long snapshot
  // Opens an empty store for the rest, on the writer's thread. The snapshot is cancelled when that
  // store throws or its room is not plenty, or if this is null.
  std::function<std::unique_ptr<Store>()> openScratch = nullptr;
};

class SavedValues {
 public:
  // The snapshot shows `below` as it is now, with the changes of `buffer` up to `version`. `below`
  // and `options` outlive this.
  SavedValues(Store& below, std::shared_ptr<const WriteBuffer> buffer, WriteBuffer::Version version,
              const SavedValuesOptions& options)
      : below_(below), buffer_(std::move(buffer)), version_(version), options_(options) {}

  // The writer calls this before it commits `changes` to the store that `present` shows. If the
  // values cannot be saved, it cancels the snapshot and frees its space; it does not throw.
  void save(const View& present, const WriteBuffer& changes);

  // As in LongSnapshot. Any thread.
  std::unique_ptr<View> open() const;
  void skipTo(std::string_view key);

 private:
  class PastView;
  struct State {
    std::shared_ptr<WriteBuffer> memory = std::make_shared<WriteBuffer>();
    std::shared_ptr<Store> scratch;  // null until the memory is used up
    std::string firstKey;            // the reader needs no earlier one
    std::string failure;             // why the snapshot was cancelled, or empty
  };

  State state() const;
  void saveOrThrow(State& state, const View& present, const WriteBuffer& changes);

  Store& below_;
  const std::shared_ptr<const WriteBuffer> buffer_;
  const WriteBuffer::Version version_;
  const SavedValuesOptions& options_;
  mutable Mutex mutex_;
  State state_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::mds
