#include "admin/output/table.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cmath>

#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"

namespace trainfs::tfs {
namespace {

bool startsCharacter(char byte) {
  return (static_cast<unsigned char>(byte) & 0xc0) != 0x80;
}

size_t widthOf(const std::string& text) {
  return std::ranges::count_if(text, startsCharacter);
}

}  // namespace

std::vector<std::string> layOutTable(const std::vector<TableRow>& rows,
                                     const std::string& alignment) {
  std::vector<size_t> widths(alignment.size());
  for (const auto& row : rows)
    for (size_t i = 0; i < row.size(); ++i)
      widths.at(i) = std::max(widths.at(i), widthOf(printable(row[i])));
  std::vector<std::string> lines;
  for (const auto& row : rows) {
    std::string& line = lines.emplace_back();
    for (size_t i = 0; i < row.size(); ++i) {
      const std::string cell = printable(row[i]), gap(widths[i] - widthOf(cell), ' ');
      line += i == 0 ? "" : "  ";
      line += alignment[i] == 'l' ? cell + gap : gap + cell;
    }
    line.erase(line.find_last_not_of(' ') + 1);
  }
  return lines;
}

std::string cutToWidth(const std::string& line, size_t width) {
  for (size_t at = 0, seen = 0; at < line.size(); ++at)
    if (startsCharacter(line[at]) && seen++ == width) return line.substr(0, at);
  return line;
}

std::string formatByteRate(double perSecond) {
  return formatBytes(std::llround(std::min(perSecond, 9e18))) + "/s";
}

std::string formatCount(double count) {
  if (count < 9999.5) return fmt::format("{:.0f}", count);
  return count < 999'950 ? fmt::format("{:.1f}k", count / 1e3)
                         : fmt::format("{:.1f}M", count / 1e6);
}

std::string formatLatency(double microseconds) {
  if (microseconds < 999.5) return fmt::format("{:.0f} us", microseconds);
  return microseconds < 999'950 ? fmt::format("{:.1f} ms", microseconds / 1e3)
                                : fmt::format("{:.1f} s", microseconds / 1e6);
}

std::string formatPercent(double share) {
  return fmt::format("{:.0f}%", 100 * share);
}

}  // namespace trainfs::tfs
