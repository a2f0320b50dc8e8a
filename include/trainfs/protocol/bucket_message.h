// The bytes of a message of buckets.capnp, as Session.bucketCall and the ioctl kBucketCall carry
// them: the standard framing, not packed.
#pragma once

#include <capnp/message.h>
#include <capnp/serialize.h>

#include <cstring>
#include <string>
#include <string_view>

#include "buckets.capnp.h"

namespace trainfs {

inline std::string encodeBucketMessage(capnp::MessageBuilder& message) {
  const auto words = capnp::messageToFlatArray(message);
  return {words.asChars().begin(), words.asChars().size()};
}

// Has its own copy of the bytes. The constructor and the getters throw if they are malformed.
// No bytes stand for a message with default values.
template <typename Root>
class BucketMessage {
 public:
  explicit BucketMessage(std::string_view bytes)
      : words_(aligned(bytes)), reader_(kj::heap<capnp::FlatArrayMessageReader>(words_)) {}

  typename Root::Reader get() const {
    return words_.size() == 0 ? typename Root::Reader() : reader_->getRoot<Root>();
  }

 private:
  static kj::Array<capnp::word> aligned(std::string_view bytes) {
    auto words = kj::heapArray<capnp::word>(bytes.size() / sizeof(capnp::word));
    if (words.size() > 0)
      std::memcpy(words.asBytes().begin(), bytes.data(), words.asBytes().size());
    return words;
  }

  kj::Array<capnp::word> words_;
  mutable kj::Own<capnp::FlatArrayMessageReader> reader_;
};

}  // namespace trainfs
