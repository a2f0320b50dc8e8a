// The addresses that an OSS advertises.
#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "oss/control/addresses.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::oss::addresses_test {

using HostList = std::vector<std::string>;

TEST_CASE("--advertise takes a list of hosts", "[addresses]") {
  HostList hosts;
  CHECK(parseAdvertised("", hosts).empty());
  CHECK(hosts.empty());
  CHECK(parseAdvertised("oss1", hosts).empty());
  CHECK(hosts == HostList{"oss1"});
  CHECK(parseAdvertised("10.1.0.7, fd00::7,oss1-ib", hosts).empty());
  CHECK(hosts == HostList{"10.1.0.7", "fd00::7", "oss1-ib"});

  for (const char* text : {",", "a,", ",a", "a, ,b"})
    CHECK(checkAdvertised(text) == "must not have an empty entry");
  CHECK(checkAdvertised("a,b,a") == "must not list 'a' twice");
  CHECK(checkAdvertised("a,b:7180").ends_with("'b:7180' is not one"));
  CHECK(checkAdvertised("a,0.0.0.0").ends_with("'0.0.0.0' is not one"));
  CHECK_FALSE(checkAdvertised("*").empty());
  std::string most = "host";
  for (size_t i = 1; i < kOstAddressesMax; ++i) most += ",host" + std::to_string(i);
  CHECK(checkAdvertised(most).empty());
  CHECK(checkAdvertised(most + ",more") == "must list at most 16 hosts");
}

TEST_CASE("an OSS advertises one address of each usable interface", "[addresses]") {
  const std::vector<InterfaceAddress> all = {
      {"eth0", "10.0.0.7"},      {"eth0", "fd00::7"},
      {"ib0", "fd01::7"},        {"ib0", "10.1.0.7"},
      {"ib0", "10.1.0.8"},       {"ib1", "fe80::7"},
      {"ib1", "fd02::7"},        {"usb0", "169.254.3.1"},
      {"docker0", "172.17.0.1"}, {"br-0123456789ab", "172.18.0.1"},
      {"br-data", "10.3.0.7"},   {"dummy0", "127.0.0.2"}};
  CHECK(chooseFurtherHosts(all, "10.0.0.7", false) == HostList{"10.1.0.7", "10.3.0.7", "fd02::7"});
  CHECK(chooseFurtherHosts(all, "fd01::7", true) == HostList{"10.0.0.7", "10.3.0.7"});
  CHECK(chooseFurtherHosts(all, "0.0.0.0", true) == HostList{"10.0.0.7", "10.1.0.7", "10.3.0.7"});

  std::vector<InterfaceAddress> many;
  for (int i = 0; i < 40; ++i)
    many.push_back({"eth" + std::to_string(i), "10.0.0." + std::to_string(i)});
  CHECK(chooseFurtherHosts(many, "10.0.0.1", false).size() == kOstAddressesMax - 1);
}

}  // namespace trainfs::oss::addresses_test
