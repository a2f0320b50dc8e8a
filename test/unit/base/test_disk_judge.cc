// Tells failed disks from busy ones, with a clock that the test moves.
#include <catch2/catch_test_macros.hpp>
#include <cerrno>

#include "process/disk_judge.h"

namespace trainfs::disk_judge_test {

struct JudgedDisk {
  // `moving`: the direction in which the disk completes requests meanwhile.
  DiskVerdict pass(int seconds, ProbeSample* moving = nullptr) {
    DiskVerdict verdict;
    for (int step = 0; step < 2 * seconds; ++step) {
      if (moving != nullptr) ++moving->progress;
      verdict = judge.step(std::chrono::milliseconds(500), read, write);
    }
    return verdict;
  }

  DiskJudge judge{std::chrono::seconds(10)};
  ProbeSample read, write;
};

TEST_CASE_METHOD(JudgedDisk, "writes hang although reads go on", "[disk]") {
  write.running = true;
  CHECK(pass(9, &read).fault.empty());
  const auto verdict = pass(2, &read);
  CHECK(verdict.fault == "writes hang");
  CHECK(verdict.readable);
  CHECK(pass(60, &write).hangs);  // only a finished test ends the failure
}

TEST_CASE_METHOD(JudgedDisk, "a busy disk has two minutes for a test", "[disk]") {
  read.running = write.running = true;
  CHECK(pass(55, &write).fault.empty());
  CHECK(pass(55, &read).fault.empty());
  CHECK(pass(11, &write).hangs);
}

TEST_CASE_METHOD(JudgedDisk, "a pause of the process is not blamed on the disk", "[disk]") {
  write.running = true;
  pass(1);
  CHECK(judge.step(std::chrono::hours(1), read, write).fault.empty());
}

TEST_CASE_METHOD(JudgedDisk, "a disk that keeps failing returns ever later", "[disk]") {
  for (const int probation : {3, 6, 12, 24, 48, 48}) {
    read.error = EIO;
    CHECK(pass(1).fault == "reads fail: Input/output error");
    read.error = 0;
    CHECK_FALSE(pass(probation - 1).readable);
    CHECK(pass(1).fault.empty());
  }
}

}  // namespace trainfs::disk_judge_test
