// What each kind of key may do at an OSS.
#include <catch2/catch_test_macros.hpp>
#include <filesystem>

#include "keyed_oss.h"
#include "protocol/identify.h"

namespace trainfs::oss::key_access_test {

using auth::kGrantRead;
using auth::kGrantWrite;

// Version 4, with the same grant in each extent.
Frame grantedFrame(BulkClient& client, BulkOp op, ObjectId object, auth::Grant grant) {
  const bool hasRange = op == BulkOp::kRead || op == BulkOp::kPunch || op == BulkOp::kChecksums;
  Frame frame = op == BulkOp::kWrite ? client.writeRequest(object, 0, Bytes(100, std::byte{1}))
                                     : client.request(op, {extentOf(object, 0, hasRange ? 10 : 0)});
  frame.extents[0].verifier = grant;
  if (op == BulkOp::kReserve) frame.extents.clear();
  return asShared(std::move(frame));
}

BulkStatus sharedHello(BulkClient& client, uint64_t session) {
  Frame hello = asShared(client.request(BulkOp::kHello, {}));
  hello.header.session = session;
  return client.call(std::move(hello)).header.status;
}

std::unique_ptr<BulkClient> openShared(KeyedOss& oss, const auth::KeyInfo& key) {
  oss.bind(key.id);
  auto client = oss.connect(key, key.id);
  REQUIRE(sharedHello(*client, key.id) == BulkStatus::kOk);
  return client;
}

BulkStatus tryOn(BulkClient& client, BulkOp op, ObjectId object, auth::Grant grant = 0) {
  const Frame reply = client.call(grantedFrame(client, op, object, grant));
  for (const auto& extent : reply.extents) CHECK((grant == 0 || extent.verifier != grant));
  if (reply.header.status == BulkStatus::kDenied)
    CHECK((reply.extents.empty() && reply.sums.empty() && reply.payload.empty()));
  return reply.header.status;
}

bool objectExists(KeyedOss& oss, ObjectId object) {
  for (const auto& file : std::filesystem::recursive_directory_iterator(oss.worker.ost().directory))
    if (file.path().filename() == objectIdHex(object)) return true;
  return false;
}

BulkStatus allowedIf(bool allowed) {
  return allowed ? BulkStatus::kOk : BulkStatus::kDenied;
}

TEST_CASE("only server keys replicate, and only the other keys use sessions") {
  KeyedOss oss;
  const auto tag = targetTag(oss.worker.ost().target.uuid);
  for (const auto role : {auth::Role::kClient, auth::Role::kAdmin, auth::Role::kServer}) {
    const bool isServer = role == auth::Role::kServer;
    oss.bind(5);
    const auto client = oss.connect({.id = 5, .role = role}, 5);
    CHECK(client->call({.header = makeIdentify(kBulkVersion, 0, tag)}).header.status ==
          allowedIf(!isServer));
    CHECK(client->hello() == allowedIf(!isServer));
    const auto peer = oss.connect({.id = 5, .role = role}, 0);
    CHECK(peerHello(*peer) == allowedIf(isServer));
    if (!isServer) CHECK(peer->isCut());
  }
  CHECK(oss.statistics().denied.value() == 4);
}

TEST_CASE("a hello for the session of another key is denied and has no effect") {
  KeyedOss oss;
  const auto owner = openShared(oss, {.id = 5}), other = openShared(oss, {.id = 6});
  CHECK(sharedHello(*other, 5) == BulkStatus::kDenied);
  CHECK(oss.connect({.id = 6}, 5)->hello() == BulkStatus::kDenied);
  Frame write = grantedFrame(*other, BulkOp::kWrite, objectNumber(1), 0);
  write.header.session = 5;
  CHECK(other->call(write).header.status == BulkStatus::kStaleSession);
  CHECK(!objectExists(oss, objectNumber(1)));
  CHECK(tryOn(*owner, BulkOp::kWrite, objectNumber(1)) == BulkStatus::kOk);
  CHECK(tryOn(*other, BulkOp::kRead, objectNumber(1)) == BulkStatus::kOk);
}

TEST_CASE("a session without a key serves an unrestricted key only while keys are optional") {
  KeyedOss oss(auth::Mode::kOptional);
  CHECK(oss.connect({.id = 6, .readOnly = true}, 5)->hello() == BulkStatus::kRetry);
  const auto stranger = oss.connect({.id = 6}, 5);
  REQUIRE(sharedHello(*stranger, 5) == BulkStatus::kOk);
  CHECK(tryOn(*stranger, BulkOp::kStat, objectNumber(1)) == BulkStatus::kOk);

  oss.announce({.mode = auth::Mode::kRequired});
  const auto owner = oss.connect({.id = 5}, 5);
  CHECK(owner->hello() == BulkStatus::kRetry);
  oss.bind(5);
  CHECK(test::eventually(
      [&] { return tryOn(*stranger, BulkOp::kStat, objectNumber(1)) == BulkStatus::kStaleSession; },
      std::chrono::seconds(30)));
  CHECK(owner->hello() == BulkStatus::kOk);
}

TEST_CASE("a read-only key changes nothing, even with a grant") {
  using enum BulkOp;
  KeyedOss oss;
  const ObjectId object = objectNumber(1);
  for (const bool squashes : {false, true}) {
    const auto client = openShared(oss, {.id = 5, .readOnly = true, .rootSquash = squashes});
    const auto grant = oss.grant(5, object, kGrantRead | kGrantWrite);
    for (const auto op : {kWrite, kPunch, kReserve})
      CHECK(tryOn(*client, op, object, grant) == BulkStatus::kDenied);
    for (const auto op : {kRead, kSync, kStat, kSeekData, kSeekHole, kChecksums})
      CHECK(tryOn(*client, op, object, grant) == BulkStatus::kOk);
  }
  CHECK(!objectExists(oss, object));
}

TEST_CASE("a clone needs a grant to read the source and one to write the target") {
  KeyedOss oss;
  const ObjectId source = objectNumber(7), target = objectNumber(8);
  const auto client = openShared(oss, {.id = 5, .root = {2}, .path = "/a"});
  for (const uint8_t toSource : {kGrantRead, kGrantWrite}) {
    for (const uint8_t toTarget : {kGrantRead, kGrantWrite}) {
      Frame frame =
          client->request(BulkOp::kClone, {extentOf(target, 0, 0), extentOf(source, 0, 0)});
      frame.extents[0].verifier = oss.grant(5, target, toTarget);
      frame.extents[1].verifier = oss.grant(5, source, toSource);
      frame.extents[1].flags = kExtentSource;
      const bool allowed = toSource == kGrantRead && toTarget == kGrantWrite;
      // The source does not exist.
      const auto status = client->call(asShared(std::move(frame))).header.status;
      CHECK(status == (allowed ? BulkStatus::kIoError : BulkStatus::kDenied));
    }
  }
  CHECK(!objectExists(oss, target));
}

TEST_CASE("each operation of a limited key needs the right grant") {
  using enum BulkOp;
  KeyedOss oss;
  const ObjectId object = objectNumber(7);
  const auto client = openShared(oss, {.id = 5, .root = {2}, .path = "/a"});
  oss.bind(6);
  const uint8_t both = kGrantRead | kGrantWrite;
  const auto reading = oss.grant(5, object, kGrantRead);
  for (const auto op : {kRead, kWrite, kPunch, kSync, kStat, kSeekData, kSeekHole, kChecksums})
    for (const auto grant : {auth::Grant{0}, reading | kGrantWrite, oss.grant(6, object, both),
                             oss.grant(5, objectNumber(8), both)})
      CHECK(tryOn(*client, op, object, grant) == BulkStatus::kDenied);
  CHECK(!objectExists(oss, object));

  for (const uint8_t access : {both, kGrantRead, kGrantWrite}) {
    const auto grant = oss.grant(5, object, access);
    for (const auto op : {kWrite, kPunch})
      CHECK(tryOn(*client, op, object, grant) == allowedIf((access & kGrantWrite) != 0));
    for (const auto op : {kRead, kSeekData, kSeekHole, kChecksums})
      CHECK(tryOn(*client, op, object, grant) == allowedIf((access & kGrantRead) != 0));
    for (const auto op : {kSync, kStat})
      CHECK(tryOn(*client, op, object, grant) == BulkStatus::kOk);
  }

  // A grant that has just been verified counts only for its own file, in any extent.
  Frame two = grantedFrame(*client, kRead, object, reading);
  two.extents.push_back(extentOf(objectNumber(8), 0, 10));
  two.extents[1].verifier = reading;
  CHECK(client->call(two).header.status == BulkStatus::kDenied);
  const ObjectId ofOtherMdt = objectNumber((uint64_t{1} << 48) | 7);
  CHECK(tryOn(*client, kRead, ofOtherMdt, oss.grant(5, ofOtherMdt, both)) == BulkStatus::kDenied);
}

TEST_CASE("only an object grant of the present era or a later one allows writing") {
  using enum BulkOp;
  KeyedOss oss;
  const ObjectId object = objectNumber(7);
  ObjectId later = object;
  ++later.generation;
  const auto client = openShared(oss, {.id = 5, .rootSquash = true});
  const auto ofFile = oss.grant(5, object, kGrantRead | kGrantWrite);
  const auto writing = [&](uint64_t era) { return oss.objectGrant(5, object, kGrantWrite, era); };
  CHECK(tryOn(*client, kWrite, object, ofFile) == BulkStatus::kOk);
  CHECK(tryOn(*client, kWrite, object, writing(1)) == BulkStatus::kOk);
  for (const uint64_t era : {2, 255, 256, 1000}) {
    oss.worker.ost().grantEras[0].announce(era);
    for (const auto op : {kWrite, kPunch}) {
      for (const auto outdated : {ofFile, writing(era - 1)})
        CHECK(tryOn(*client, op, object, outdated) == BulkStatus::kDenied);
      for (const auto valid : {writing(era), writing(era + 1)})
        CHECK(tryOn(*client, op, object, valid) == BulkStatus::kOk);
    }
  }
  CHECK(oss.statistics().denied.value() == 0);  // honest clients send outdated grants
  CHECK(tryOn(*client, kWrite, object, writing(1000 - 256)) == BulkStatus::kDenied);
  CHECK(tryOn(*client, kWrite, later, writing(1000)) == BulkStatus::kDenied);
  CHECK(tryOn(*client, kRead, object, writing(1000)) == BulkStatus::kDenied);
  CHECK(tryOn(*client, kRead, object, ofFile) == BulkStatus::kOk);

  const auto reading = oss.objectGrant(5, object, kGrantRead, 0);
  for (const auto op : {kRead, kStat, kSync})
    CHECK(tryOn(*client, op, object, reading) == BulkStatus::kOk);
  CHECK(tryOn(*client, kRead, later, reading) == BulkStatus::kDenied);
  CHECK(tryOn(*client, kWrite, object, reading) == BulkStatus::kDenied);
}

TEST_CASE("a connection is closed after many denied requests") {
  KeyedOss oss;
  const auto client = openShared(oss, {.id = 5, .rootSquash = true});
  uint32_t denied = 0;
  auto keepTrying = [&] {
    for (; denied < 100'000; ++denied)
      client->call(grantedFrame(*client, BulkOp::kStat, objectNumber(1), 0));
  };
  CHECK_THROWS(keepTrying());
  CHECK(denied >= 1024);
}

TEST_CASE("a short-circuit read needs the session's key and a grant") {
  KeyedOss oss;
  const ObjectId object = objectNumber(7);
  REQUIRE(tryOn(*openShared(oss, {.id = 6}), BulkOp::kWrite, object) == BulkStatus::kOk);
  oss.bind(5);
  auto ask = [&](const Descriptor& socket, uint64_t session, auth::Grant grant) {
    struct {
      LoanRequest request;
      auth::Grant grant;
    } message{{.session = session, .epoch = 1, .chainVersion = 1}, grant};
    std::ranges::copy(encodeObjectId(object), message.request.object);
    Loan loan;
    const auto reply = exchangeLoan(*socket, std::as_bytes(std::span(&message, 1)), true, loan);
    REQUIRE(reply);
    CHECK(static_cast<bool>(loan.file) == (reply->status == BulkStatus::kOk));
    return reply->status;
  };
  const auto limited = oss.connectLocally({.id = 5, .user = auth::User{}});
  CHECK(ask(limited, 5, 0) == BulkStatus::kDenied);
  CHECK(ask(limited, 5, oss.grant(5, object, kGrantWrite)) == BulkStatus::kDenied);
  CHECK(ask(limited, 5, oss.grant(5, objectNumber(8), kGrantRead)) == BulkStatus::kDenied);
  CHECK(ask(limited, 6, oss.grant(6, object, kGrantRead)) == BulkStatus::kDenied);
  CHECK(ask(limited, 5, oss.grant(5, object, kGrantRead)) == BulkStatus::kOk);
  CHECK(ask(oss.connectLocally({.id = 6}), 6, 0) == BulkStatus::kOk);
  CHECK(ask(oss.connectLocally({.id = 6, .role = auth::Role::kServer}), 6, 0) ==
        BulkStatus::kDenied);

  LoanRequest plain{.session = 6, .epoch = 1, .chainVersion = 1};
  std::ranges::copy(encodeObjectId(object), plain.object);
  Loan loan;
  CHECK(!borrow(*oss.connectLocally(), plain, loan));
  oss.announce({.mode = auth::Mode::kOptional, .keys = {{.id = 5, .revoked = true}}});
  CHECK(borrow(*oss.connectLocally(), plain, loan) == BulkStatus::kOk);
  plain.session = 0x16;  // like the first byte of a TLS handshake
  CHECK(borrow(*oss.connectLocally(), plain, loan) == BulkStatus::kOk);
  CHECK(test::eventually([&] { return isOver(*limited); }, std::chrono::seconds(30)));
}

}  // namespace trainfs::oss::key_access_test
