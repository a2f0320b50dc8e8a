// Order behind changes whose callers were killed.
#include <catch2/catch_test_macros.hpp>
#include <string>

#include "client/base/gathering.h"
#include "client/base/outstanding.h"

namespace trainfs::outstanding_test {

using trainfs::client::Outstanding;

TEST_CASE("what comes after abandoned changes waits until the last of them is settled",
          "[client]") {
  Outstanding abandoned;
  std::string ran;
  abandoned.afterAll([&] { ran += 'a'; });
  CHECK(ran == "a");
  abandoned.add();
  abandoned.add();
  abandoned.afterAll([&] { ran += 'b'; });
  abandoned.settled();
  abandoned.afterAll([&] { ran += 'c'; });
  CHECK(ran == "a");
  abandoned.settled();
  CHECK(ran == "abc");
  abandoned.afterAll([&] { ran += 'd'; });
  CHECK(ran == "abcd");
}

TEST_CASE("what waited may abandon changes of its own", "[client]") {
  Outstanding abandoned;
  bool ran = false;
  abandoned.add();
  abandoned.afterAll([&] {
    abandoned.add();
    abandoned.afterAll([&] { ran = true; });
  });
  abandoned.settled();
  CHECK_FALSE(ran);
  abandoned.settled();
  CHECK(ran);
}

TEST_CASE("work is gathered only while more of it keeps coming") {
  trainfs::client::Gathering gathering;
  int done = 0;
  auto add = [&] { return gathering.add([&] { ++done; }); };
  CHECK(add());
  CHECK(!add());
  CHECK(done == 1);
  CHECK(gathering.tick());
  CHECK(done == 2);
  for (int i = 0; i < 100; ++i) add();
  CHECK(done == 66);
  gathering.hurry();
  CHECK(done == 102);
  CHECK(!gathering.tick());
  CHECK(add());
  CHECK(done == 103);
}

}  // namespace trainfs::outstanding_test
