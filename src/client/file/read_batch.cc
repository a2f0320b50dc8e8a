#include "client/file/read_batch.h"

#include <utility>

namespace trainfs::client {

namespace {

thread_local ReadBatch* currentReadBatch = nullptr;

}  // namespace

ReadBatch::ReadBatch() : outer_(std::exchange(currentReadBatch, this)) {}

ReadBatch::~ReadBatch() {
  currentReadBatch = outer_;
  for (auto& merged : merged_) {
    auto done = [completions = std::move(merged.completions)](Status status) {
      for (const auto& completion : completions) completion(status);
    };
    merged.data->read(std::move(merged.pieces), std::move(done), std::move(merged.unwanted));
  }
}

void ReadBatch::read(DataClient& data, std::vector<ReadPiece> pieces, DataClient::Completion done,
                     const TransferPtr& transfer) {
  Unwanted unwanted = unwantedOf(transfer);
  ReadBatch* batch = currentReadBatch;
  if (batch == nullptr || pieces.size() != 1 || !transfer || transfer != batch->admitted_)
    return data.read(std::move(pieces), std::move(done), std::move(unwanted));
  auto& merged = batch->mergedFor(data, pieces[0], unwanted);
  merged.bytes += pieces[0].data.size();
  merged.pieces.push_back(pieces[0]);
  merged.completions.push_back(std::move(done));
}

// An OST that is down must not hold up the files on other OSTs.
ReadBatch::Merged& ReadBatch::mergedFor(DataClient& data, const ReadPiece& piece,
                                        const Unwanted& unwanted) {
  for (auto& merged : merged_) {
    if (merged.pieces[0].extent.chain == piece.extent.chain &&
        merged.bytes + piece.data.size() <= kOperationBytes)
      return merged;
  }
  return merged_.emplace_back(Merged{.data = &data, .unwanted = unwanted});
}

}  // namespace trainfs::client
