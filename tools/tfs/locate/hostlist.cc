#include "tfs/locate/hostlist.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <optional>
#include <unordered_map>

#include "admin/output/plain_text.h"
#include "tfs/cli/input_text.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kHostFileBytesMax = size_t{16} << 20;
constexpr size_t kQuotedBytesMax = 80;
constexpr std::string_view kBlanks = " \t\r";

using Names = std::vector<std::string>;

std::string tooManyHosts() {
  return fmt::format("the list has more than {} nodes", kHostsMax);
}

std::optional<uint64_t> numberOf(std::string_view text) {
  constexpr size_t kDigitsMax = 18;
  return text.size() > kDigitsMax ? std::nullopt : parseDigits<uint64_t>(text);
}

std::string_view trimmed(std::string_view text) {
  const size_t first = text.find_first_not_of(kBlanks);
  if (first == std::string_view::npos) return {};
  return text.substr(first, text.find_last_not_of(kBlanks) + 1 - first);
}

// Expands what is between two brackets. As in Slurm, the lower bound gives the width.
std::string expandRanges(std::string_view text, Names& numbers) {
  for (const std::string_view range : splitAtCommas(std::string(text))) {
    const size_t dash = range.find('-');
    const std::string_view lowText = trimmed(range.substr(0, dash));
    const auto low = numberOf(lowText);
    const auto high =
        dash == std::string_view::npos ? low : numberOf(trimmed(range.substr(dash + 1)));
    if (!low || !high) return "brackets take numbers and ranges, such as [01-06,09]";
    if (*high < *low) return "a range must not end below its start";
    if (*high - *low >= kHostsMax - numbers.size()) return tooManyHosts();
    for (uint64_t number = *low; number <= *high; ++number)
      numbers.push_back(fmt::format("{:0{}}", number, lowText.size()));
  }
  return "";
}

bool isNameByte(unsigned char byte) {
  return std::isalnum(byte) != 0 || byte == '.' || byte == '-' || byte == '_';
}

std::string expandNames(std::string_view pattern, Names& names) {
  if (pattern.empty()) return "a node name must follow the rack";
  names = {""};
  while (!pattern.empty()) {
    Names endings;
    size_t used = std::min(pattern.find('['), pattern.size());
    if (used > 0) {
      const std::string_view literal = pattern.substr(0, used);
      if (!std::ranges::all_of(literal, isNameByte))
        return "a node name consists of letters, digits, '.', '-' and '_'";
      endings.emplace_back(literal);
    } else {
      const size_t close = pattern.find(']');
      if (close == std::string_view::npos) return "']' is missing";
      if (auto wrong = expandRanges(pattern.substr(1, close - 1), endings); !wrong.empty())
        return wrong;
      used = close + 1;
    }
    pattern.remove_prefix(used);
    if (names.size() * endings.size() > kHostsMax) return tooManyHosts();
    Names longer;
    for (const auto& name : names) {
      for (const auto& ending : endings) {
        if (name.size() + ending.size() > kHostNameBytesMax)
          return fmt::format("a node name has at most {} bytes", kHostNameBytesMax);
        longer.push_back(name + ending);
      }
    }
    names = std::move(longer);
  }
  return "";
}

class HostlistParser {
 public:
  std::string addLine(std::string_view line) {
    line = line.substr(0, line.find('#'));
    size_t start = 0;
    bool inBrackets = false;
    for (size_t at = 0; at <= line.size(); ++at) {
      if (at < line.size()) {
        const char byte = line[at];
        if (byte == '[' || byte == ']') inBrackets = byte == '[';
        if (inBrackets || (byte != ',' && kBlanks.find(byte) == std::string_view::npos)) continue;
      }
      const std::string_view item = line.substr(start, at - start);
      start = at + 1;
      if (item.empty()) continue;
      if (auto wrong = addItem(item); !wrong.empty())
        return fmt::format("'{}': {}", printable(std::string(item.substr(0, kQuotedBytesMax))),
                           wrong);
    }
    return "";
  }

  std::vector<Host> take() { return std::move(hosts_); }

 private:
  std::string addItem(std::string_view item) {
    std::string rack;
    if (const size_t slash = item.rfind('/'); slash != std::string_view::npos) {
      rack = item.substr(0, slash);
      item.remove_prefix(slash + 1);
      const bool isPlain = rack == printable(rack) && rack.find_first_of("[]") == std::string::npos;
      if (rack.empty() || rack.size() > kHostNameBytesMax || !isPlain)
        return "one rack name must precede the '/', as in rack1/gpu[01-06]";
      if (rack.front() == '/' || rack.front() == '.') return "to read a file, write @FILE";
    }
    Names names;
    if (auto wrong = expandNames(item, names); !wrong.empty()) return wrong;
    named_ += names.size();
    if (named_ > kHostsMax) return tooManyHosts();
    for (auto& name : names) {
      const auto [place, isNew] = places_.try_emplace(lowerCase(name), hosts_.size());
      if (isNew) hosts_.push_back({std::move(name), rack});
      Host& host = hosts_[place->second];
      if (host.rack.empty()) host.rack = rack;
      if (!rack.empty() && host.rack != rack)
        return fmt::format("{} is already in rack {}", host.name, host.rack);
    }
    return "";
  }

  std::vector<Host> hosts_;
  std::unordered_map<std::string, size_t> places_;  // in hosts_, by folded name
  size_t named_ = 0;
};

}  // namespace

Hostlist parseHostlist(std::string_view text) {
  if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff"))
    return {.error = "the list is in UTF-16; save it as UTF-8"};
  if (text.starts_with("\xef\xbb\xbf")) text.remove_prefix(3);
  const std::string_view lineEnds = text.find('\n') == std::string_view::npos ? "\r" : "\n";
  const bool hasLines = text.find(lineEnds) != std::string_view::npos;
  HostlistParser parser;
  for (size_t at = 0, line = 1; at < text.size(); ++line) {
    const size_t end = std::min(text.find(lineEnds, at), text.size());
    if (auto wrong = parser.addLine(text.substr(at, end - at)); !wrong.empty())
      return {.error = hasLines ? fmt::format("line {}: {}", line, wrong) : wrong};
    at = end + 1;
  }
  Hostlist list{.hosts = parser.take()};
  if (list.hosts.empty()) list.error = "the list of nodes is empty";
  return list;
}

Hostlist readHostlist(const std::string& argument) {
  if (!argument.starts_with('@')) return parseHostlist(argument);
  const std::string path = argument.substr(1);
  const auto failed = [&](const std::string& reason) {
    return Hostlist{.error = printable(path) + ": " + reason};
  };
  const auto text = readInputText(path == "-" ? "./-" : path, kHostFileBytesMax);
  if (text.errnoOrZero() == EFBIG)
    return failed(fmt::format("a list of nodes has at most {} MiB", kHostFileBytesMax >> 20));
  if (!text) return failed(std::strerror(text.error().code()));
  auto list = parseHostlist(*text);
  return list.error.empty() ? list : failed(list.error);
}

}  // namespace trainfs::tfs
