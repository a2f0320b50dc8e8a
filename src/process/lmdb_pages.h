// The pages of an LMDB file, read without LMDB: that has no sums, and follows whatever a damaged
// page says to wherever it leads. For environments with one unnamed database and no duplicates.
#pragma once

#include <cstdint>
#include <string>

namespace trainfs {

// The beginning of a meta page, of which there are two, as LMDB 0.9 lays it out on 64-bit machines.
struct LmdbMeta {
  uint64_t pageNumber;
  uint16_t pad, flags, lower, upper;
  uint32_t magic, version;
  uint64_t address, mapBytes;
  struct {
    uint32_t pad;  // of the first one: bytes of a page
    uint16_t flags, depth;
    uint64_t branchPages, leafPages, overflowPages, entries, root;
  } tables[2];
  uint64_t lastPage, transaction;
};
static_assert(sizeof(LmdbMeta) == 152);
inline constexpr uint32_t kLmdbMagic = 0xBEEFC0DE;
inline constexpr uint32_t kLmdbPageBytesMax = 64 * 1024;

// The first page of DIRECTORY/data.mdb that is not as LMDB makes them, in words that name file and
// page; empty: there is none. Reads all that are in use, with a bit of memory for each. Nobody may
// write the file meanwhile.
std::string checkLmdbPages(const std::string& directory);

}  // namespace trainfs
