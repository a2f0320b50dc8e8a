// CPU quotas of control groups, in a directory that stands for /proc and /sys.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <filesystem>

#include "base/usable_cpus.h"
#include "lib/cpp/temp_dir.h"

namespace trainfs::usable_cpus_test {

TEST_CASE("the lowest quota of a control group and its ancestors limits the usable CPUs") {
  const test::TempDir root;
  const uint32_t all = usableCpus(root.path());
  for (const char* directory : {"proc/self", "sys/fs/cgroup/a/b", "sys/fs/cgroup/cpu"})
    std::filesystem::create_directories(root / directory);
  SECTION("version 2") {
    root.write("proc/self/cgroup", "0::/a/b\n");
    root.write("sys/fs/cgroup/a/b/cpu.max", "max 100000\n");
    CHECK(usableCpus(root.path()) == all);
    root.write("sys/fs/cgroup/a/b/cpu.max", "150000 100000\n");
    CHECK(usableCpus(root.path()) == std::min(all, 2U));
    root.write("sys/fs/cgroup/a/cpu.max", "50000 100000\n");
    CHECK(usableCpus(root.path()) == 1);
  }
  SECTION("version 1, in a container") {
    root.write("proc/self/cgroup", "5:cpuset:/\n4:cpu,cpuacct:/docker/x\n");
    root.write("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
    root.write("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
    CHECK(usableCpus(root.path()) == all);
    root.write("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "100000\n");
    CHECK(usableCpus(root.path()) == 1);
  }
}

}  // namespace trainfs::usable_cpus_test
