#include "client/prefetch/small_buffers.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace trainfs::client {

SmallBuffers::SmallBuffers() {
  for (size_t i = 0; i < kSizes; ++i)
    pools_[i] = std::make_shared<BufferPool>(kFileBytesLeast << i);
}

TransferPtr SmallBuffers::take(uint64_t bytes) {
  if (bytes > kFileBytesMax) return nullptr;
  const uint64_t counted = std::max(bytes, kFileBytesLeast);
  const bool fits = countedBytes_->fetch_add(counted) + counted <= kBytesMax;
  auto place = Places::onRelease([total = countedBytes_, counted] { *total -= counted; });
  if (!fits) return nullptr;
  auto& pool = *pools_.at(std::bit_width((counted - 1) / kFileBytesLeast));
  return std::make_shared<Transfer>(pool.take(), std::move(place));
}

void SmallBuffers::trim() {
  for (const auto& pool : pools_) pool->trim();
}

}  // namespace trainfs::client
