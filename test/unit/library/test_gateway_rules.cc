#include <catch2/catch_test_macros.hpp>

#include "gateway/request.h"
#include "gateway/users.h"

namespace trainfs::gateway_rules_test {

using namespace trainfs::gateway;

TEST_CASE("a plus is a space only in the query", "[gateway]") {
  const Request request("/webhdfs/v1//a+b%20c/", "OP=open&Destination=/x+y%2B&length=&a=1&a=1");
  CHECK(request.path() == "/a+b c");
  CHECK(request.operation() == "OPEN");
  CHECK(request.text("destination") == "/x y+");
  CHECK_FALSE(request.number("length", 0));
  CHECK(Request("/webhdfs/v1", "").path() == "/");
  CHECK_THROWS_AS(Request("/webhdfs/v1/", "user.name=a&user.name=b"), RemoteError);
  CHECK_THROWS_AS(Request("/webhdfs/v1/", "offset=-1").number("offset", 0), RemoteError);
  CHECK_THROWS_AS(Request("/webhdfs/v1/", "permission=648").permission(), RemoteError);
}

TEST_CASE("the check of local users leaves other hosts to the trusted networks", "[gateway]") {
  const UserPolicy policy{
      .trusted = {*Network::parse("10.1.0.0/16")}, .defaultUser = "2000", .checksLocalUsers = true};
  const auto uidFor = [&](const char* peer, std::optional<uint32_t> owner) {
    return chooseAccount(policy, {peer, "localhost", "2002", [owner] { return owner; }}).uid;
  };
  CHECK(uidFor("10.1.0.1", std::nullopt) == 2002);
  CHECK(uidFor("10.2.0.1", std::nullopt) == 2000);
  CHECK_THROWS_AS(uidFor("10.1.0.1", 2001), RemoteError);
}

TEST_CASE("networks contain their addresses in both notations", "[gateway]") {
  const auto contains = [](const char* network, const char* address) {
    return Network::parse(network)->contains(*Network::parse(address));
  };
  CHECK(contains("10.1.0.0/17", "10.1.127.255"));
  CHECK(contains("10.1.0.0/17", "::ffff:10.1.0.1"));
  CHECK(contains("fd00::/8", "fd12::1"));
  CHECK_FALSE(contains("10.1.0.0/17", "10.1.128.0"));
  CHECK_FALSE(contains("10.1.0.1", "10.1.0.2"));
  CHECK_FALSE(contains("0.0.0.0/0", "fd12::1"));
  for (const char* invalid : {"", "host", "10.1/16", "10.1.0.0/", "10.1.0.0/33", "::/129"})
    CHECK_FALSE(Network::parse(invalid));
}

}  // namespace trainfs::gateway_rules_test
