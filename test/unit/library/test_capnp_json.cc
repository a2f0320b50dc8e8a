// The JSON form of the messages between the bucket agent and the MDS.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "library/agent/capnp_json.h"
#include "trainfs/protocol/bucket_message.h"

namespace trainfs::capnp_json_test {

using library::fromJson;
using library::toJson;
using rpc::bucket::Reply;
using rpc::bucket::Request;

TEST_CASE("a request keeps its fields through JSON") {
  const std::string text = GENERATE(
      R"({"isCurrent":false,"sparesOpen":false,"status":true})",
      R"({"checkExport":18446744073709551615,"isCurrent":true,"sparesOpen":false})",
      R"({"isCurrent":false,"report":[],"sparesOpen":true})",
      R"({"isCurrent":false,"sparesOpen":false,"unlink":"a\u0000\"é"})",
      R"({"isCurrent":false,"sparesOpen":false,)"
      R"("submit":{"bucket":"b","forced":true,"kind":"refresh","task":7,"waitMilliseconds":0}})",
      R"({"importFiles":{"entries":[{"exported":true,"mayReplace":false,"mtimeSeconds":-1,)"
      R"("name":"n","origin":{"key":"k","sizeBytes":5}}],)"
      R"("gid":0,"mdt":2,"mode":420,"uid":4294967295},"isCurrent":false,"sparesOpen":false})");
  capnp::MallocMessageBuilder message;
  REQUIRE(fromJson(text, message.initRoot<Request>()).empty());
  CHECK(toJson(BucketMessage<Request>(encodeBucketMessage(message)).get()) == text);
}

TEST_CASE("an absent or null field has its default") {
  capnp::MallocMessageBuilder message;
  auto request = message.initRoot<Request>();
  REQUIRE(fromJson(R"({"importFiles": {"entries": null}, "status": null})", request).empty());
  CHECK(request.getImportFiles().getMdt() == 0xffff);
  CHECK(request.getImportFiles().getEntries().size() == 0);
}

TEST_CASE("an error in a JSON request names its field") {
  const auto [text, start] = GENERATE(table<std::string, std::string>({
      {"", "Request: not valid JSON"},
      {"{\"unlink\": \"\xff\"}", "Request: not valid JSON"},
      {std::string(100'000, '[') + std::string(100'000, ']'), "Request: not an object"},
      {"{}", "Request: the union needs"},
      {R"({"state": true, "status": true})", "Request: the union needs"},
      {R"({"state": false})", "Request.state: the value"},
      {R"({"submit": {"knid": "probe"}})", "Request.submit.knid: no such field"},
      {R"({"submit": {"kind": "other"}})", "Request.submit.kind: the value"},
      {R"({"checkExport": -1})", "Request.checkExport: the value"},
      {R"({"checkExport": 1.5})", "Request.checkExport: the value"},
      {R"({"checkExport": 18446744073709551616})", "Request.checkExport: the value"},
      {R"({"report": {}})", "Request.report: not an array"},
      {R"({"report": [{}, {"error": 65536}]})", "Request.report[1].error: the value"},
  }));
  capnp::MallocMessageBuilder message;
  CHECK(fromJson(text, message.initRoot<Request>()).substr(0, start.size()) == start);
}

TEST_CASE("a reply with invalid UTF-8 or an unknown enumerant becomes JSON") {
  capnp::MallocMessageBuilder message;
  auto reply = message.initRoot<Reply>();
  reply.setMessage("a\xff");
  reply.initTasks(1)[0].setKind(static_cast<rpc::bucket::TaskKind>(99));
  const auto text = toJson(reply.asReader());
  CHECK(text.find("\"message\":\"a\uFFFD\"") != std::string::npos);
  CHECK(text.find(R"("kind":99)") != std::string::npos);
  CHECK(toJson(BucketMessage<Reply>("").get()).find("message") == std::string::npos);
}

}  // namespace trainfs::capnp_json_test
