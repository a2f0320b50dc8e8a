// Tables and numbers for people. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

namespace trainfs::tfs {

using TableRow = std::vector<std::string>;

// One line per row. `alignment` has an 'l' or an 'r' for each column. Cells pass through
// printable().
std::vector<std::string> layOutTable(const std::vector<TableRow>& rows,
                                     const std::string& alignment);
// Cuts a line to so many characters.
std::string cutToWidth(const std::string& line, size_t width);

std::string formatByteRate(double perSecond);    // "1.5 GiB/s"
std::string formatCount(double count);           // "950", "12.3k"
std::string formatLatency(double microseconds);  // "85 us", "1.2 ms", "3.4 s"
std::string formatPercent(double share);         // "42%"

}  // namespace trainfs::tfs
