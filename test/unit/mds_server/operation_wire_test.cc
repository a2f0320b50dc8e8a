// A client's operations arrive at the MDS as they were sent.
#include "protocol/operation_wire.h"

#include <capnp/message.h>

#include <catch2/catch_test_macros.hpp>
#include <set>

#include "lib/cpp/operations.h"
#include "mds/state/model/command_record.h"

namespace trainfs::mds::operation_wire_test {

Result<ClientOperation> transmit(const ClientOperation& op) {
  capnp::MallocMessageBuilder message;
  auto root = message.initRoot<rpc::Operation>();
  wire::encodeOperation(op, root);
  return wire::decodeOperation(root.asReader());
}

// Compares the logged fields. The caller compares the others.
struct RoundTrip {
  template <typename Op>
  Op operator()(const Op& op) {
    const auto received = transmit(op);
    REQUIRE(received.ok());
    CHECK(encodeCommand({.op = std::get<Op>(*received)}) == encodeCommand({.op = op}));
    kinds.insert(received->index());
    return std::get<Op>(*received);
  }
  std::set<size_t> kinds;
};

TEST_CASE("each operation of a client survives the wire") {
  RoundTrip trip;
  const std::vector<InodeId> open{{7}, {8}};
  const std::string binary("v\0w", 3);
  // Each round sets another flag, so that two flags cannot be mixed up.
  for (const auto opening : {Opening::kNot, Opening::kReading, Opening::kWriting}) {
    const bool a = opening == Opening::kNot;
    const bool b = opening == Opening::kReading;
    const bool c = opening == Opening::kWriting;
    const auto create =
        trip(CreateOp{{1}, "n", 2, 3, 4, "t", !c, c, 5, opening, a, b, {}, {}, "-c 2"});
    CHECK((create.mdt == 5 && create.opening == opening && create.layoutText == "-c 2"));
    const auto rename = trip(RenameOp{{1}, "a", {2}, "b", a, b, {}, c, {}, open, {3}});
    CHECK((rename.keepOpen == open && rename.meant == InodeId{3}));
    CHECK(trip(ReportOp{{1}, 2, 3, {4, 5}, {{6, 7}}, a, b, 8, c, 9}).generation == 9);
    trip(SetXattrOp{{1}, "n", binary, a, b});
    trip(WriteOp{{1}, 2, binary, a, b});
  }
  CHECK(trip(UnlinkOp{{1}, "n", {}, open}).keepOpen == open);
  const auto rmdir = trip(RmdirOp{{1}, "n", {}, open, {2}});
  CHECK((rmdir.keepOpen == open && rmdir.meant == InodeId{2}));
  trip(LinkOp{{1}, {2}, "n"});
  trip(SetAttrOp{{1}, 3, 4, 5, 6, 7, {8, 9}, {-10, 11}, 12, 13, 14});
  trip(RemoveXattrOp{{1}, "n"});
  trip(AccessedOp{{{{1}, {2, 3}, 4}, {{5}, {6, 7}, 8}}});
  CHECK(trip.kinds.size() == std::variant_size_v<ClientOperation>);
}

TEST_CASE("each kind of batched change survives the wire") {
  auto sent = std::get<BatchOp>(oneOfEachOperation().at(BatchOp::kNumber));
  for (const auto& change : batchOfRenames().changes) sent.changes.push_back(change);
  capnp::MallocMessageBuilder message;
  auto list = message.initRoot<rpc::Session::ExecuteBatchParams>().initChanges(sent.changes.size());
  for (uint32_t i = 0; i < list.size(); ++i) wire::encodeChange(sent.changes[i], list[i]);
  const BatchOp received{wire::decodeChanges(list.asReader()), sent.holders};
  CHECK(encodeCommand({.op = received}) == encodeCommand({.op = sent}));
}

TEST_CASE("the decoder of operations refuses fields that are too long") {
  const std::string name(kNameBytesMax + 1, 'n');
  const std::string value(kXattrValueBytesMax + 1, 'v');
  const std::vector<InodeId> open(wire::kKeepOpenMax + 1);
  CHECK(transmit(RenameOp{.newName = name}).errnoOrZero() == ENAMETOOLONG);
  CHECK(transmit(RemoveXattrOp{.name = name}).errnoOrZero() == ERANGE);
  CHECK(transmit(UnlinkOp{.keepOpen = open}).errnoOrZero() == E2BIG);
  CHECK(transmit(SetXattrOp{.name = "user.a", .value = value}).errnoOrZero() == E2BIG);
  CHECK(transmit(SetXattrOp{.name = kLayoutXattr, .value = value}).ok());
}

}  // namespace trainfs::mds::operation_wire_test
