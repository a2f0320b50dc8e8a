// The file in which a recovery checkpoint holds the store of one MDT (docs/formats/backup.md). The
// functions throw std::runtime_error.
#pragma once

#include <cstdint>
#include <functional>
#include <iosfwd>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::backup {

struct DumpHeader {
  std::string fsname;
  uint16_t mdt = 0;
  Time time;  // before the store was read
};
using DumpRecords = std::vector<std::pair<std::string_view, std::string_view>>;  // key and value

// A dump is a header, blocks of records, and an end.
std::string encodeDumpHeader(const DumpHeader& header);
std::string encodeDumpBlock(const DumpRecords& records);
std::string encodeDumpEnd(uint64_t recordCount);

DumpHeader readDumpHeader(std::istream& in);
// Reads up to the header of that MDT's dump, among dumps that follow each other.
std::optional<DumpHeader> findDump(std::istream& in, uint16_t mdt);
// Reads the rest of one dump. A block is passed on only if its checksum is right.
void readDumpBlocks(std::istream& in, const std::function<void(const DumpRecords&)>& take);

}  // namespace trainfs::backup
