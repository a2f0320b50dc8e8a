// Many reads that run at the same time, on the session's background thread. Thread-safe.
#pragma once

#include <chrono>
#include <condition_variable>
#include <list>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <vector>

#include "library/ops/files.h"

namespace trainfs::library {

struct BatchedRead {
  std::string path;  // used without `file`
  FilePtr file;
  uint64_t offsetBytes = 0;
  std::span<std::byte> buffer;
  Result<size_t> result = Errno(ECANCELED);
  uint64_t fileBytes = 0;
};

class Batch : public std::enable_shared_from_this<Batch> {
 public:
  // `call` must be on the background loop.
  Batch(Call call, std::vector<BatchedRead> reads)
      : call_(std::move(call)), reads_(std::move(reads)) {}

  void start();
  // False: not within the timeout. True: reads() has the results.
  bool wait(std::chrono::milliseconds timeout);
  const std::vector<BatchedRead>& reads() const { return reads_; }
  // No buffer is written after it has returned. Lookups in flight go on.
  void cancel();

 private:
  // They hide the latency of the servers, and bound what one batch has in flight.
  static constexpr size_t kReadersMax = 128;

  static Task<> runReader(std::shared_ptr<void> work, std::shared_ptr<Batch> batch);
  BatchedRead* takeNext();
  Task<Result<size_t>> perform(BatchedRead& read);
  Task<Result<FilePtr>> openForRead(BatchedRead& read);
  Task<Result<size_t>> readPart(const OpenedFile& file, uint64_t offsetBytes,
                                std::span<std::byte> buffer);

  Call call_;
  std::vector<BatchedRead> reads_;
  std::mutex mutex_;
  std::condition_variable changed_;
  size_t next_ = 0, readers_ = 0;
  bool isCancelled_ = false;
  std::list<client::TransferPtr> transfers_;  // null once withdrawn
};

}  // namespace trainfs::library
