// Figures of clients and servers: their text, differences, and how they are shown.
#include <catch2/catch_test_macros.hpp>
#include <nlohmann/json.hpp>

#include "tfs/status/stats_format.h"

namespace trainfs::stats_test {

using namespace trainfs::tfs;

TEST_CASE("statistics are parsed, subtracted, and their shares bounded") {
  auto before = parseStats("counter bytes.read 100\ntimer request.read 2 0 3000 2000 1:2\n");
  auto now = parseStats(
      "counter bytes.read 150\nsomething new\ntimer request.read 12 1 50003000 40000000 1:11 16:1\n"
      "timer broken 1 2\n");
  CHECK(now.timers.size() == 1);
  auto change = now.since(before);
  CHECK(change.counters["bytes.read"] == 50);
  auto& read = change.timers["request.read"];
  CHECK(read.count == 10);
  CHECK(read.errors == 1);
  CHECK(read.quantileMicroseconds(0.5) == 2);
  CHECK(read.quantileMicroseconds(0.99) == 40001);  // the longest, not the end of its bucket
  CHECK(TimerFigures{}.quantileMicroseconds(0.5) == 0);
}

TEST_CASE("statistics begin again with the mount, and what waits now is no difference") {
  auto before = parseStats("counter since 5\ncounter bytes.read 100\ncounter lock.waits 3\n");
  auto later = parseStats("counter since 5\ncounter bytes.read 101\ncounter lock.waits 2\n");
  CHECK(later.since(before).counters["bytes.read"] == 1);
  CHECK(later.since(before).counters["lock.waits"] == 2);
  auto anew = parseStats("counter since 9\ncounter bytes.read 7\ntimer request.read 1 0 9 9 1:1\n");
  CHECK(anew.since(before).counters["bytes.read"] == 7);
  before.timers["request.read"].count = 2;
  CHECK(anew.since(before).timers["request.read"].count == 1);
}

TEST_CASE("timers of one name are one, with their parts") {
  auto text =
      "timer request.read 1 0 5000 5000 3:1 bytes:100 queue:1000 disk:3000\n"
      "timer request.read 3 1 9000 4000 2:3 bytes:50 disk:500 later:7\n";
  auto read = parseStats(text).timers["request.read"];
  CHECK(read.count == 4);
  CHECK(read.errors == 1);
  CHECK(read.bytes == 150);
  CHECK(read.longest == 5000);
  CHECK(read.queue == 1000);
  CHECK(read.wire == 0);
  CHECK(read.disk == 3500);
  CHECK(read.buckets == std::map<unsigned, uint64_t>{{2, 3}, {3, 1}});
}

TEST_CASE("the table has averages, and nothing where nothing is known") {
  auto stats = parseStats(
      "counter since 5\ncounter ost.resent 2\n"
      "timer ost.read 2 0 90000 50000 6:2 bytes:4096 wire:20000 disk:60000\ntimer ost.sync 0 0 0 "
      "0\n");
  CHECK(
      statsTable("/mnt", stats) ==
      "/mnt\n"
      "                            count  errors           bytes   average 50% below 99% below    "
      "longest    queue     wire   server disk [us]\n"
      "  ost.read                      2       0            4096        45        51        51    "
      "     50        -       10        -       30\n"
      "  ost.resent                    2\n");
  auto json = statsJson(stats);
  CHECK(json["ost"]["resent"] == 2);
  CHECK(json["ost"]["read"]["disk_us"] == 60);
  CHECK(json["ost"]["sync"]["average_us"] == 0);
}

}  // namespace trainfs::stats_test
