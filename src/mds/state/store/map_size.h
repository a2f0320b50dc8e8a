// Chooses the map size of a store that has no configured limit. LMDB can enlarge its map only while
// no transaction is open, and a checkpoint always has one. So the store reserves far more address
// space than it uses, and its file grows within that.
#pragma once

#include <cstddef>
#include <cstdint>

namespace trainfs::mds {

// The largest range of addresses that this process can map now, up to `mostBytes`. It depends on
// the CPU, on `ulimit -v` and on sanitizers.
uint64_t freeAddressBytes(uint64_t mostBytes = uint64_t{1} << 47);

// For one of `stores` stores that share `addressBytes`. Its file has `fileBytes` now.
uint64_t automaticMapBytes(uint64_t addressBytes, size_t stores, uint64_t fileBytes);

}  // namespace trainfs::mds
