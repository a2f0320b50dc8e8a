// What a directory and all that is below it contain. See docs/design/totals.md. Pure.
#pragma once

#include <sys/stat.h>

#include <array>
#include <cstdint>

namespace trainfs {

// The counters wrap at 2^64, so that a subtraction always undoes an addition.
struct DirectoryTotals {
  uint64_t files = 0;            // all inodes but directories, each at its primary name
  uint64_t directories = 0;      // with the top one
  uint64_t apparentBytes = 0;    // the sizes of `files`
  uint64_t allocatedBytes = 0;   // st_blocks of `files` and `directories`
  uint64_t regularBytes = 0;     // the sizes of the regular files
  uint64_t replicatedBytes = 0;  // each with the copies or the parity of its first part on OSTs
  uint64_t furtherNames = 0;     // hard links other than primary names
  // Files with a write mark, and held directories. Their clients may know more than the MDS.
  uint64_t inUse = 0;

  friend bool operator==(const DirectoryTotals&, const DirectoryTotals&) = default;
  bool isZero() const { return *this == DirectoryTotals{}; }
};

// In the order in which they are stored and sent.
inline constexpr std::array kTotalsCounters{
    &DirectoryTotals::files,         &DirectoryTotals::directories,
    &DirectoryTotals::apparentBytes, &DirectoryTotals::allocatedBytes,
    &DirectoryTotals::regularBytes,  &DirectoryTotals::replicatedBytes,
    &DirectoryTotals::furtherNames,  &DirectoryTotals::inUse};

inline DirectoryTotals& operator+=(DirectoryTotals& sum, const DirectoryTotals& added) {
  for (const auto counter : kTotalsCounters) sum.*counter += added.*counter;
  return sum;
}

inline DirectoryTotals operator-(DirectoryTotals totals) {
  for (const auto counter : kTotalsCounters) totals.*counter = 0 - totals.*counter;
  return totals;
}

// The unit of st_blocks.
inline constexpr uint64_t kStatBlockBytes = 512;

// What one inode adds, without `replicatedBytes` and `inUse`.
inline DirectoryTotals totalsOfInode(uint32_t mode, uint64_t sizeBytes, uint64_t statBlocks) {
  if (S_ISDIR(mode)) return {.directories = 1, .allocatedBytes = statBlocks * kStatBlockBytes};
  return {.files = 1,
          .apparentBytes = sizeBytes,
          .allocatedBytes = statBlocks * kStatBlockBytes,
          .regularBytes = S_ISREG(mode) ? sizeBytes : 0};
}

struct TotalsReport {
  DirectoryTotals totals;
  // They include every mutation that an MDT had committed before the request. Always false for a
  // request that does not wait.
  bool isCurrent = false;

  bool isSettled() const { return isCurrent && totals.inUse == 0; }
};

}  // namespace trainfs
