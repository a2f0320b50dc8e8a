#include "tfs/find/find_printf.h"

#include <dirent.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <map>
#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>

#include "admin/cluster/chains.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/services/quota_owner.h"
#include "tfs/find/find_details.h"
#include "tfs/find/find_times.h"
#include "tfs/layout/layout_format.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kWidthMax = 4096;
constexpr const char* kUnknown = "?";
constexpr std::string_view kNameLetters = "pfhdy", kAttributeLetters = "bgGikmMnsuU",
                           kTimeLetters = "actw", kTimePrefixes = "ACTW",
                           kTimeFields = "@+aAbBcdDFHIjmMpSTyYzZ", kLustreLetters = "aAcFhiopPS";

bool isOneOf(char letter, std::string_view letters) {
  return letters.find(letter) != std::string_view::npos;
}

// Each of these consumes the beginning of `rest`, and returns what is wrong with it.
std::string takeEscape(std::string_view& rest, std::string& text) {
  constexpr std::string_view kLetters = "abfnrtv\\", kMeanings = "\a\b\f\n\r\t\v\\";
  if (const size_t digits = std::min({rest.find_first_not_of("01234567"), rest.size(), size_t{3}});
      digits != 0) {
    text += static_cast<char>(std::stoi(std::string(rest.substr(0, digits)), nullptr, 8));
    rest.remove_prefix(digits);
    return {};
  }
  if (rest.empty() || !isOneOf(rest[0], kLetters))
    return "unknown escape '\\" + std::string(rest.substr(0, 1)) + "'";
  text += kMeanings[kLetters.find(rest[0])];
  rest.remove_prefix(1);
  return {};
}

std::string takeDirective(std::string_view& rest, PrintFormat::Piece& piece) {
  for (; rest.starts_with('-'); rest.remove_prefix(1)) piece.alignsLeft = true;
  const bool hasZero = rest.starts_with('0');
  for (; !rest.empty() && isOneOf(rest[0], "0123456789"); rest.remove_prefix(1)) {
    piece.width = piece.width * 10 + (rest[0] - '0');
    if (piece.width > kWidthMax) return "a width is greater than " + std::to_string(kWidthMax);
  }
  if (rest.empty()) return "'%' at the end; write %% for a percent sign";
  const char first = rest[0];
  const bool isPair = first == 'L' || isOneOf(first, kTimePrefixes);
  piece.directive = rest.substr(0, isPair ? 2 : 1);
  rest.remove_prefix(piece.directive.size());
  // As in find and lfs, only these are padded with zeros.
  piece.padsWithZeros = hasZero && !piece.alignsLeft && isOneOf(first, "md");
  const bool isKnown =
      isPair ? piece.directive.size() == 2 &&
                   isOneOf(piece.directive[1], first == 'L' ? kLustreLetters : kTimeFields)
             : isOneOf(first, kNameLetters) || isOneOf(first, kAttributeLetters) ||
                   isOneOf(first, kTimeLetters);
  return isKnown ? "" : "unknown directive '%" + piece.directive + "'";
}

char letterOfType(unsigned char type) {
  return type < kTypeLetters.size() ? kTypeLetters[type] : '?';
}

std::string modeText(mode_t mode) {
  std::string text = letterOfType(IFTODT(mode)) + std::string("rwxrwxrwx");
  if (text[0] == 'f') text[0] = '-';
  for (int bit = 0; bit < 9; ++bit)
    if ((mode & (0400 >> bit)) == 0) text[1 + bit] = '-';
  if ((mode & S_ISUID) != 0) text[3] = text[3] == 'x' ? 's' : 'S';
  if ((mode & S_ISGID) != 0) text[6] = text[6] == 'x' ? 's' : 'S';
  if ((mode & S_ISVTX) != 0) text[9] = text[9] == 'x' ? 't' : 'T';
  return text;
}

// A lookup can be a request to a directory service.
std::string cachedOwnerName(QuotaKind kind, uint32_t id) {
  constexpr size_t kNamesMax = 10'000;
  static std::map<std::pair<QuotaKind, uint32_t>, std::string> names;
  if (names.size() == kNamesMax) names.clear();
  const auto [entry, isNew] = names.try_emplace({kind, id});
  if (isNew) entry->second = ownerName({kind, id});
  return entry->second;
}

std::string nameValue(char letter, const Candidate& file) {
  if (letter == 'p') return listedName(file.path);
  if (letter == 'f') return listedName(file.name);
  if (letter == 'd') return std::to_string(file.depth);
  if (letter == 'y') return {letterOfType(file.type)};
  const size_t slash = file.path.rfind('/', file.path.find_last_not_of('/'));
  return slash == std::string_view::npos ? "." : listedName(file.path.substr(0, slash));
}

std::string attributeValue(char letter, const struct stat& file) {
  switch (letter) {
    case 'b':
      return std::to_string(file.st_blocks);
    case 'k':
      return std::to_string((file.st_blocks + 1) / 2);
    case 'g':
      return cachedOwnerName(QuotaKind::kGroup, file.st_gid);
    case 'G':
      return std::to_string(file.st_gid);
    case 'u':
      return cachedOwnerName(QuotaKind::kUser, file.st_uid);
    case 'U':
      return std::to_string(file.st_uid);
    case 'i':
      return std::to_string(file.st_ino);
    case 'm':
      return fmt::format("{:o}", file.st_mode & 07777);
    case 'M':
      return modeText(file.st_mode);
    case 'n':
      return std::to_string(file.st_nlink);
    default:
      return std::to_string(file.st_size);
  }
}

std::string timeValue(const std::string& directive, const Candidate& file) {
  const size_t which = (directive.size() == 1 ? kTimeLetters : kTimePrefixes).find(directive[0]);
  const auto time = timeOf(file, std::string_view("acmb")[which]);
  if (!time) return kUnknown;
  const char field = directive.size() == 1 ? 'c' : directive[1];
  if (field == '@') return std::to_string(time->tv_sec);
  tm parts{};
  if (localtime_r(&time->tv_sec, &parts) == nullptr) return kUnknown;
  const std::string format = field == '+' ? "%F+%T" : std::string{'%', field};
  std::array<char, 128> text{};
  return {text.data(), std::strftime(text.data(), text.size(), format.c_str(), &parts)};
}

std::string flagsValue(char letter, const Candidate& file) {
  const fsxattr* flags = file.flags();
  if (flags == nullptr) return kUnknown;
  if (letter == 'P') return std::to_string(flags->fsx_projid);
  std::string text;
  for (const NamedFlag& flag : kNamedFlags) {
    if ((flags->fsx_xflags & flag.bit) == 0) continue;
    if (letter == 'A' && !text.empty()) text += ',';
    text += letter == 'A' ? std::string(flag.name) : std::string{flag.letter};
  }
  return text.empty() ? "---" : text;
}

std::string directoryValue(char letter, const Candidate& file) {
  if (letter == 'p' || letter == 'S') return {};
  const auto mdts = file.mdts();
  if (mdts.empty()) return kUnknown;
  if (letter == 'c') return std::to_string(mdts.size() == 1 ? 0 : mdts.size());
  if (letter == 'h') return mdts.size() == 1 ? "none" : "xxh3";
  if (letter == 'i') return std::to_string(mdts.front());
  return fmt::format("[{}]", fmt::join(mdts, ","));
}

// Of a replicated stripe, the first copy.
std::string ostOfStripe(const Candidate& file, ChainId chain) {
  const auto osts = ostsOf(isReplicated(chain) ? file.cluster() : nullptr, chain);
  return osts.empty() ? kUnknown : std::to_string(osts.front());
}

std::string layoutValue(char letter, const Candidate& file) {
  if (file.type != DT_REG || letter == 'h') return {};
  const Layout* layout = file.layout();
  if (layout == nullptr) return kUnknown;
  if (layout->components.empty()) return {};
  const Component& last = chief(*layout);
  if (letter == 'p') return last.pool;
  if (letter == 'S') return std::to_string(last.stripeBytes);
  if (letter == 'i') return last.instantiated() ? ostOfStripe(file, last.chains[0]) : kUnknown;
  if (letter == 'c') return std::to_string(shownCount(last));
  std::string text;
  for (const Component& component : layout->components) {
    std::string osts;
    for (const ChainId chain : component.chains)
      osts += (osts.empty() ? "" : ",") + ostOfStripe(file, chain);
    text += "[" + osts + "]";
  }
  return text;
}

std::optional<std::string> directiveValue(const std::string& directive, const Candidate& file) {
  const char first = directive[0], last = directive.back();
  if (isOneOf(first, kNameLetters)) return nameValue(first, file);
  if (first == 'L' && isOneOf(last, "aAP")) return flagsValue(last, file);
  if (first == 'L' && last != 'F')
    return file.type == DT_DIR ? directoryValue(last, file) : layoutValue(last, file);
  const struct stat* attributes = file.attributes();
  if (attributes == nullptr) return std::nullopt;
  if (first == 'L') return fileFid(InodeId{attributes->st_ino});
  if (isOneOf(first, kAttributeLetters)) return attributeValue(first, *attributes);
  return timeValue(directive, file);
}

std::string utcTimeText(const timespec& time) {
  return jsonTime({.seconds = time.tv_sec, .nanoseconds = static_cast<uint32_t>(time.tv_nsec)});
}

}  // namespace

PrintFormat parsePrintFormat(const std::string& text) {
  PrintFormat format;
  format.pieces.emplace_back();
  for (std::string_view rest = text; !rest.empty() && format.error.empty();) {
    PrintFormat::Piece& piece = format.pieces.back();
    const char next = rest[0];
    rest.remove_prefix(1);
    if (next == '\\') {
      format.error = takeEscape(rest, piece.text);
    } else if (next == '%' && !rest.starts_with('%')) {
      format.error = takeDirective(rest, piece);
      format.pieces.emplace_back();
    } else {
      piece.text += next;
      if (next == '%') rest.remove_prefix(1);
    }
  }
  return format;
}

std::optional<std::string> formatFound(const PrintFormat& format, const Candidate& file) {
  std::string text;
  for (const PrintFormat::Piece& piece : format.pieces) {
    text += piece.text;
    if (piece.directive.empty()) continue;
    const auto value = directiveValue(piece.directive, file);
    if (!value) return std::nullopt;
    const std::string padding(piece.width - std::min(piece.width, value->size()),
                              piece.padsWithZeros ? '0' : ' ');
    text += piece.alignsLeft ? *value + padding : padding + *value;
  }
  return text;
}

nlohmann::json foundJson(const std::string& path, const struct stat& attributes) {
  return {{"path", path},
          {"fid", formatFid(InodeId{attributes.st_ino})},
          {"type", std::string{letterOfType(IFTODT(attributes.st_mode))}},
          {"mode", fmt::format("{:04o}", attributes.st_mode & 07777)},
          {"links", attributes.st_nlink},
          {"uid", attributes.st_uid},
          {"gid", attributes.st_gid},
          {"size", attributes.st_size},
          {"allocated_bytes", attributes.st_blocks * 512},
          {"atime", utcTimeText(attributes.st_atim)},
          {"mtime", utcTimeText(attributes.st_mtim)},
          {"ctime", utcTimeText(attributes.st_ctim)}};
}

}  // namespace trainfs::tfs
