// A request of the bucket agent is refused in words, or its JSON form reads back the same. A mount
// checks any bytes that an ioctl gives it.
#include "fuse_client/relay/bucket_relay.h"
#include "library/agent/capnp_json.h"
#include "target.h"
#include "trainfs/protocol/bucket_message.h"

using namespace trainfs;
using fuzz::require;
using rpc::bucket::Request;

std::vector<std::string> fuzz::seeds() {
  capnp::MallocMessageBuilder message;
  message.initRoot<Request>().initSubmit().setTask(1);
  return {encodeBucketMessage(message), R"({"status": true})",
          R"({"submit": {"kind": "refresh", "bucket": "corpus"}})",
          R"({"report": [{"task": 1, "state": "ended", "progress": {"notes": ["a"]}}]})",
          R"({"importFiles": {"entries": [{"mtimeSeconds": -1, "origin": {"key": "k"}}]}})"};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto input = fuzz::text(data, size);
  (void)client::checkBucketRequest(input);
  capnp::MallocMessageBuilder first, second;
  if (!library::fromJson(input, first.initRoot<Request>()).empty()) return 0;
  const auto text = library::toJson(first.getRoot<Request>().asReader());
  require(library::fromJson(text, second.initRoot<Request>()).empty());
  require(library::toJson(second.getRoot<Request>().asReader()) == text);
  return 0;
}
