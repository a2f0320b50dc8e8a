// The head of a write buffer that a client inherits: refused, or its data lies within the buffer.
#include <unistd.h>

#include <algorithm>
#include <cstring>

#include "client/base/write_buffers.h"
#include "target.h"

using trainfs::client::ChangeRecord;
using trainfs::client::RecordFile;
using trainfs::client::WriteBufferHead;
using trainfs::client::WriteBuffers;

std::vector<std::string> trainfs::fuzz::seeds() {
  const WriteBufferHead head{.inode = {7}, .windowBytes = kMiB, .beginBytes = 1, .endBytes = 9};
  return {std::string(reinterpret_cast<const char*>(&head), sizeof head)};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using trainfs::fuzz::require;
  const auto first = RecordFile::create();
  const auto filled = std::make_shared<WriteBuffers>(first.get())->take();
  require(filled != nullptr);
  constexpr size_t kChunkHeadBytes = 8;  // RecordFile::load() checks these
  if (size > kChunkHeadBytes)
    std::memcpy(reinterpret_cast<uint8_t*>(filled->head) + kChunkHeadBytes, data + kChunkHeadBytes,
                std::min(size, sizeof(WriteBufferHead)) - kChunkHeadBytes);

  const auto second = RecordFile::open(trainfs::Descriptor(dup(first->descriptor())));
  second->load();
  const auto buffer = std::make_shared<WriteBuffers>(second.get())
                          ->inherit({{7}, ChangeRecord::Stage::kBuffered, filled->chunk});
  if (!buffer) return 0;
  const WriteBufferHead& head = *buffer->head;
  require(head.inode.value == 7 && head.beginBytes < head.endBytes);
  require(head.windowBytes + head.endBytes > head.windowBytes);
  require(buffer->data[head.rotationBytes + head.endBytes - 1] == std::byte{0});
  return 0;
}
