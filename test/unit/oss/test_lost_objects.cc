// Objects whose data was on a former disk of the OST.
#include <catch2/catch_test_macros.hpp>
#include <cerrno>

#include "store_fixture.h"

namespace trainfs::oss::lost_objects_test {

TEST_CASE("a lost object fails until it is reset, also after a restart") {
  StoreFixture fixture;
  const ObjectId id = objectNumber(1);
  const Bytes data(100, std::byte{7});
  REQUIRE(fixture.wait(fixture.store().markLost(id)).ok());
  for (int run = 0; run < 2; ++run) {
    CHECK(fixture.write(id, kMiB, data) == EIO);
    CHECK(fixture.truncate(id, kMiB).errnoOrZero() == EIO);
    CHECK(fixture.punch(id, {0, kMiB}).errnoOrZero() == EIO);
    CHECK(fixture.read(id, 0, 100).error == EIO);
    CHECK(fixture.wait(fixture.store().stat(id))->lost);
    fixture.reboot();
  }
  REQUIRE(fixture.wait(fixture.store().resetLost(id)).ok());
  fixture.reboot();
  const auto empty = fixture.read(id, 0, 100);
  CHECK((empty.error == 0 && !empty.missing && empty.data.empty()));
  REQUIRE(fixture.write(id, 0, data) == 0);
  REQUIRE(fixture.sync(id) == 0);
  fixture.reboot();
  CHECK((fixture.read(id, 0, 100, true).data == data));
}

TEST_CASE("only an object that was never written here can be marked as lost") {
  StoreFixture fixture;
  const ObjectId written = objectNumber(1);
  const ObjectId empty = objectNumber(2);
  const Bytes data(100, std::byte{7});
  REQUIRE(fixture.write(written, 0, data) == 0);
  for (const ObjectId& id : {written, empty}) {
    REQUIRE(fixture.wait(fixture.store().markLost(id)).ok());
    REQUIRE(fixture.wait(fixture.store().resetLost(id)).ok());
    REQUIRE(fixture.read(id, 0, 100).error == 0);
    REQUIRE(fixture.wait(fixture.store().markLost(id)).ok());
  }
  CHECK((fixture.read(written, 0, 100).data == data));
  CHECK(fixture.read(empty, 0, 100).error == EIO);
  REQUIRE(fixture.wait(fixture.store().destroy(empty)).ok());
  CHECK(fixture.read(empty, 0, 100).missing);
}

}  // namespace trainfs::oss::lost_objects_test
