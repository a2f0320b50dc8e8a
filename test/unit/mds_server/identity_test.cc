// The identity of a file system: its file, its UUID, and the choice between servers that disagree.
#include <kj/exception.h>
#include <xxhash.h>

#include <catch2/catch_test_macros.hpp>

#include "lib/cpp/mem_store.h"
#include "mds/replica/log/identity_file.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/ops/state_machine.h"
#include "protocol/identity_choice.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {

TEST_CASE("the identity file detects every changed byte, and refuses a newer version") {
  const IdentityRecord record{.uuid = "a", .generations = {{0, 7}, {2, 9}}, .forcedIn = 3};
  const auto encoded = encodeIdentityRecord(record);
  CHECK(decodeIdentityRecord(encoded, "file") == record);
  for (size_t i = 0; i < encoded.size(); ++i) {
    auto changed = encoded;
    changed[i] ^= 1;
    CHECK(!decodeIdentityRecord(changed, "file"));
    CHECK(!decodeIdentityRecord(encoded.substr(0, i), "file"));
  }
  auto newer = encoded.substr(0, encoded.size() - sizeof(uint64_t));
  newer[4] = 2;
  newer += Writer().put(XXH3_64bits(newer.data(), newer.size())).take();
  CHECK_THROWS_AS(decodeIdentityRecord(newer, "file"), kj::Exception);
}

TEST_CASE("the UUID of the identity follows from the store, also from one without an ID") {
  MemStore store;
  const auto txn = store.begin();
  format(*txn, "trainfs", 0, {.seconds = 1});
  const auto uuid = fileSystemUuid(*txn);
  txn->erase(kMetadataIdKey);
  CHECK(fileSystemUuid(*txn) == uuid);
  // Peers store the UUID, so a release must never compute another one.
  txn->put(kMetadataIdKey, encodeNumber(1));
  CHECK(fileSystemUuid(*txn) == "bdc94bce-2eda-864d-bc08-dc21994df8a2");
}

TEST_CASE("a source with several identities means the file system in use, or none") {
  const ServerIdentity replica{"b:1", {.uuid = "real"}, {"a:1", "b:1", "c:1"}};
  const ServerIdentity empty{"x:1", {.uuid = "empty", .unused = true}, {}};
  const ServerIdentity inPlaceOfReplica{"a:1", {.uuid = "other"}, {}};
  const ServerIdentity unrelated{"y:1", {.uuid = "other"}, {}};
  const ServerIdentity recovered{"c:1", {.uuid = "real", .generation = 5}, {}};
  const ServerIdentity olderProgram{"z:1", {}, {}};

  CHECK(chooseIdentity({empty, replica}).identity.uuid == "real");
  CHECK(chooseIdentity({inPlaceOfReplica, replica, olderProgram}).identity.uuid == "real");
  CHECK(chooseIdentity({recovered, replica}).identity.generation == 5);
  CHECK(chooseIdentity({olderProgram}).conflict.empty());
  const auto ambiguous = chooseIdentity({unrelated, empty, replica});
  CHECK(ambiguous.identity.uuid.empty());
  CHECK(!ambiguous.conflict.empty());
}

TEST_CASE("a peer accepts a missing identity, but no stranger and no former member") {
  const FileSystemId known{.uuid = "real", .generation = 5};
  CHECK(identityMismatch(known, {}).empty());
  CHECK(identityMismatch(known, {.uuid = "real", .generation = 6}).empty());
  CHECK(!identityMismatch(known, {.uuid = "real", .generation = 4}).empty());
  CHECK(!identityMismatch(known, {.uuid = "other", .generation = 5}).empty());
  CHECK(!identityMismatch(known, {.unused = true}).empty());
}

TEST_CASE("a refused identity is logged once a minute for each peer") {
  RefusalLog log;
  const RefusalLog::Clock::time_point start{};
  CHECK(log.isDue("a", start));
  CHECK(log.isDue("b", start));
  CHECK(!log.isDue("a", start + RefusalLog::kInterval / 2));
  CHECK(log.isDue("a", start + RefusalLog::kInterval));
}

}  // namespace trainfs::mds
