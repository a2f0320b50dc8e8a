#include "tfs/layout/setstripe_options.h"

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <utility>

#include "admin/output/sizes.h"
#include "striping/layout.h"
#include "tfs/cli/command.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

// The long names of lfs. Those after `help` are refused, as are those in cli/lfs_gaps.cc.
constexpr option kSetstripeOptions[] = {
    {"stripe-count", required_argument, nullptr, 'c'},
    {"stripe_count", required_argument, nullptr, 'c'},
    {"stripe-size", required_argument, nullptr, 'S'},
    {"stripe_size", required_argument, nullptr, 'S'},
    {"stripe-index", required_argument, nullptr, 'i'},
    {"stripe_index", required_argument, nullptr, 'i'},
    {"count", required_argument, nullptr, 'c'},  // these three and -s: older releases of lfs
    {"size", required_argument, nullptr, 'S'},
    {"index", required_argument, nullptr, 'i'},
    {"ost", required_argument, nullptr, 'o'},
    {"ost-list", required_argument, nullptr, 'o'},
    {"ost_list", required_argument, nullptr, 'o'},
    {"pool", required_argument, nullptr, 'p'},
    {"component-end", required_argument, nullptr, 'E'},
    {"comp-end", required_argument, nullptr, 'E'},
    {"layout", required_argument, nullptr, 'L'},
    {"delete", no_argument, nullptr, 'd'},
    {"copy", required_argument, nullptr, kLongCopy},
    {"yaml", required_argument, nullptr, 'y'},
    {"mode", required_argument, nullptr, kLongMode},
    {"copies", required_argument, nullptr, kLongCopies},
    {"mirror-count", optional_argument, nullptr, 'N'},
    {"help", no_argument, nullptr, kLongHelp},
    {"overstripe-count", required_argument, nullptr, 'C'},
    {"extension-size", required_argument, nullptr, 'z'},
    {"ext-size", required_argument, nullptr, 'z'},
    {"component-add", no_argument, nullptr, kLongUnsupported},
    {"comp-add", no_argument, nullptr, kLongUnsupported},
    {"component-del", no_argument, nullptr, kLongUnsupported},
    {"comp-del", no_argument, nullptr, kLongUnsupported},
    {"component-set", no_argument, nullptr, kLongUnsupported},
    {"comp-set", no_argument, nullptr, kLongUnsupported},
    {nullptr, 0, nullptr, 0}};
constexpr const char* kSetstripeLetters = ":c:S:s:i:o:p:E:L:dhN::C:z:y:I:";

// What the options since the last -E say; what they do not say stays open.
struct ComponentOptions {
  std::optional<uint64_t> end, stripeBytes;
  std::optional<uint32_t> stripeCount, stripeOffset;
  std::vector<uint32_t> osts;
  std::string endText;  // as typed
  std::string pool;
  bool onMdt = false;
  uint8_t copies = 0;

  bool anything() const {
    return end || stripeBytes || stripeCount || stripeOffset || !osts.empty() || !pool.empty() ||
           onMdt || copies != 0;
  }
};

class SetstripeParser {
 public:
  SetstripeRequest parse(int argc, char** argv, const FurtherOptions& further);

 private:
  std::string take(int option, const std::string& value);
  std::string takeCount(const std::string& value);
  std::string takeSize(const std::string& value);
  std::string takeIndex(const std::string& value);
  std::string takeOsts(const std::string& value);
  std::string takePool(const std::string& value);
  std::string takeEnd(const std::string& value);
  std::string takeMode(const std::string& value);
  std::string takeCopies(const std::string& value);
  std::string takeMirror(const std::string& value);
  std::string finishComponent();
  std::string finishMirror();
  std::string finish();

  SetstripeRequest request_;
  ComponentOptions current_;
  // As in lfs, each -N starts a group of mirrors, and the options after it describe them.
  uint8_t openMirrors_ = 0, finishedMirrors_ = 0;
  Layout mirrorLayout_;  // of the finished ones
};

bool parseInteger(const std::string& text, long least, long most, long& value) {
  const bool negative = text.starts_with('-');
  auto magnitude = parseUnsigned(std::string_view(text).substr(negative ? 1 : 0));
  if (!magnitude || *magnitude > INT32_MAX) return false;
  value = static_cast<long>(*magnitude) * (negative ? -1 : 1);
  return value >= least && value <= most;
}

std::string SetstripeParser::takeCount(const std::string& value) {
  long count = 0;
  if (!parseInteger(value, -1, kStripesMax, count)) return "invalid stripe count '" + value + "'";
  if (count == 0)
    current_.stripeCount.reset();
  else
    current_.stripeCount = count == -1 ? kStripeCountAll : static_cast<uint32_t>(count);
  return {};
}

std::string SetstripeParser::takeSize(const std::string& value) {
  uint64_t bytes = 0;
  if (!parseStripeSize(value, bytes) || bytes % kBlockBytes != 0)
    return "invalid stripe size '" + value + "': it must be a multiple of 64K";
  if (bytes > kStripeBytesMax) return "invalid stripe size '" + value + "': the limit is 4G";
  if (bytes == 0)
    current_.stripeBytes.reset();
  else
    current_.stripeBytes = bytes;
  return {};
}

std::string SetstripeParser::takeIndex(const std::string& value) {
  long index = 0;
  if (!parseInteger(value, -1, kSingleOstChains - 1, index))
    return "invalid stripe offset '" + value + "'";
  if (index == -1)
    current_.stripeOffset.reset();
  else
    current_.stripeOffset = static_cast<uint32_t>(index);
  return {};
}

// "1,2-4,7"; several -o add up.
std::string SetstripeParser::takeOsts(const std::string& value) {
  std::string wrong = "invalid OST target(s) '" + value + "'";
  for (size_t begin = 0; begin <= value.size();) {
    size_t comma = std::min(value.find(',', begin), value.size());
    std::string item = value.substr(begin, comma - begin);
    begin = comma + 1;
    size_t dash = item.find('-');
    long first = 0, last = 0;
    if (!parseInteger(item.substr(0, dash), 0, kSingleOstChains - 1, first)) return wrong;
    last = first;
    if (dash != item.npos &&
        (!parseInteger(item.substr(dash + 1), 0, kSingleOstChains - 1, last) || last < first))
      return wrong;
    for (long ost = first; ost <= last; ost++) {
      if (current_.osts.size() == kStripesMax) return wrong + ": too many OSTs";
      auto index = static_cast<uint32_t>(ost);
      if (std::find(current_.osts.begin(), current_.osts.end(), index) != current_.osts.end())
        return wrong + ": OST " + std::to_string(ost) +
               " is listed twice; overstriping (-C) is not supported";
      current_.osts.push_back(index);
    }
  }
  return {};
}

std::string SetstripeParser::takePool(const std::string& value) {
  current_.pool.clear();
  if (value.empty() || value == "inherit" || value == "ignore" || value == "none") return {};
  std::string pool = value.substr(value.find('.') == value.npos ? 0 : value.find('.') + 1);
  if (pool.empty()) return "invalid pool name '" + value + "'";
  if (auto error = striping::checkPoolName(pool); !error.empty())
    return "invalid pool name '" + value + "': " + error;
  current_.pool = pool;
  return {};
}

std::string SetstripeParser::takeEnd(const std::string& value) {
  uint64_t end = kExtentEof;
  bool eof = value == "-1" || value == "eof" || value == "EOF";
  if (!eof && (!parseStripeSize(value, end) || end == 0 || end % kBlockBytes != 0))
    return "invalid component end '" + value + "': it must be a multiple of 64K, or -1";
  if (current_.end)
    if (auto error = finishComponent(); !error.empty()) return error;
  current_.end = end;
  current_.endText = value;
  return {};
}

std::string SetstripeParser::takeMode(const std::string& value) {
  char* end = nullptr;
  unsigned long mode = std::strtoul(value.c_str(), &end, 8);
  if (value.empty() || *end != '\0' || mode > 07777) return "invalid mode '" + value + "'";
  request_.mode = static_cast<mode_t>(mode);
  return {};
}

std::string parseCopies(const std::string& value, uint8_t& copies) {
  long count = 0;
  if (!parseInteger(value, 1, kCopiesMax, count))
    return "invalid number of copies '" + value + "': it must be from 1 to " +
           std::to_string(kCopiesMax);
  copies = static_cast<uint8_t>(count);
  return {};
}

std::string SetstripeParser::takeCopies(const std::string& value) {
  return parseCopies(value, current_.copies);
}

// A first -N that follows -E cannot start a mirror, so it means --copies.
std::string SetstripeParser::takeMirror(const std::string& value) {
  if (openMirrors_ == 0 && current_.end)
    return value.empty() ? "-N without a number must come before -E" : takeCopies(value);
  if (openMirrors_ != 0)
    if (auto error = finishMirror(); !error.empty()) return error;
  return parseCopies(value.empty() ? "1" : value, openMirrors_);
}

// Mirrors without options are like the ones before them.
std::string SetstripeParser::finishMirror() {
  if (current_.anything() || finishedMirrors_ == 0) {
    if (auto error = finishComponent(); !error.empty()) return error;
    if (current_.copies != 0) return "-N before the first -E cannot be combined with --copies";
    if (finishedMirrors_ != 0 && request_.layout != mirrorLayout_)
      return "mirrors with different layouts are not supported: all copies of a file have the "
             "same stripes and the same pool; use --copies N";
    mirrorLayout_ = std::exchange(request_.layout, {});
    current_ = {};
  }
  finishedMirrors_ += openMirrors_;
  if (finishedMirrors_ <= kCopiesMax) return {};
  return "too many mirrors: a file has at most " + std::to_string(kCopiesMax) + " copies";
}

std::string SetstripeParser::take(int option, const std::string& value) {
  switch (option) {
    case 'c':
      return takeCount(value);
    case 'S':
      return takeSize(value);
    case 'i':
      return takeIndex(value);
    case 'o':
      return takeOsts(value);
    case 'p':
      return takePool(value);
    case 'E':
      return takeEnd(value);
    case 'd':
      request_.remove = true;
      return {};
    case 'h':
    case kLongHelp:
      request_.help = true;
      return {};
    case kLongCopy:
      request_.copyFrom = value;
      return value.empty() ? "option '--copy' needs a path" : "";
    case kLongMode:
      return takeMode(value);
    case 'L':
      current_.onMdt = value == "mdt";
      if (value == "raid0" || value == "mdt") return {};
      return "layout '" + value + "' is unknown; expected 'raid0' or 'mdt'";
    case 'N':
      return takeMirror(value);
    case kLongCopies:
      return takeCopies(value);
    case 'C':
      return "overstriping (-C) is not supported: a file has one stripe per OST";
    case 'z':
      return "extension components (-z) are not supported";
    case 'y':
      request_.yamlFrom = value;
      return value.empty() ? "option '--yaml' needs a file" : "";
    case 'I':
      return "option -I is not supported: components of a file cannot be changed";
    default:
      return "not supported";
  }
}

// Turns the options since the last -E into a component. As in lfs, the next one inherits stripe
// size, stripe count, pool and copies where they were given.
std::string SetstripeParser::finishComponent() {
  Component component;
  auto& components = request_.layout.components;
  if (components.size() == kComponentsMax)
    return "more than " + std::to_string(kComponentsMax) + " components";
  component.startBytes = components.empty() ? 0 : components.back().endBytes;
  component.endBytes = current_.end.value_or(kExtentEof);
  component.stripeBytes =
      current_.stripeBytes.value_or(striping::defaultStripeBytes(component.endBytes));
  component.stripeCount = current_.stripeCount.value_or(1);
  component.stripeOffset = current_.stripeOffset.value_or(kAnyOst);
  component.pool = current_.pool;
  component.copies = current_.onMdt ? 0 : current_.copies;
  if (current_.onMdt) {
    if (!current_.end)
      return "-L mdt requires -E with the size to store on the MDT: the limit is 64K";
    if (*current_.end > kMdtBytesMax)
      return "-E " + current_.endText + " is too large for -L mdt: the limit is 64K";
    if (current_.stripeBytes)
      return "-L mdt and -S are mutually exclusive: data on the MDT is not striped";
    component.pattern = Pattern::kMdt;
  }
  auto& osts = current_.osts;
  if (!osts.empty()) {
    uint32_t count = component.stripeCount;
    if (current_.stripeCount && count != kStripeCountAll && count != osts.size())
      return "stripe count " + std::to_string(count) +
             " does not match the number of OSTs listed (" + std::to_string(osts.size()) + ")";
    component.stripeCount = static_cast<uint32_t>(osts.size());
    if (current_.stripeOffset) {
      auto first = std::find(osts.begin(), osts.end(), *current_.stripeOffset);
      if (first == osts.end())
        return "stripe offset " + std::to_string(*current_.stripeOffset) +
               " is not in the list of OSTs";
      std::rotate(osts.begin(), first, osts.end());
    }
    component.stripeOffset = kAnyOst;
    component.ostList = osts;
  }
  components.push_back(component);
  ComponentOptions next;
  next.stripeBytes = current_.stripeBytes;
  next.stripeCount = current_.stripeCount;
  next.pool = current_.pool;
  next.copies = current_.copies;
  current_ = next;
  return {};
}

std::string SetstripeParser::finish() {
  auto& components = request_.layout.components;
  bool asked = current_.anything() || !components.empty() || openMirrors_ != 0;
  if (!request_.yamlFrom.empty() && (asked || request_.remove || !request_.copyFrom.empty()))
    return "can't specify --yaml with -c, -S, -i, -o, -p, -E, -N, -d, --copies or --copy";
  if (request_.remove && (asked || !request_.copyFrom.empty()))
    return "option -d is mutually exclusive with -c, -S, -i, -o, -p, -E, -N, --copies and --copy";
  if (!request_.copyFrom.empty() && asked)
    return "can't specify --copy with -c, -S, -i, -o, -p, -E, -N or --copies";
  if (openMirrors_ != 0) {
    if (auto error = finishMirror(); !error.empty()) return error;
    request_.layout = mirrorLayout_;
    for (Component& component : components)
      if (!component.isOnMdt()) component.copies = finishedMirrors_;
  } else if (current_.end || (components.empty() && asked)) {
    if (auto error = finishComponent(); !error.empty()) return error;
  }
  if (auto error = striping::checkLayout(request_.layout); !error.empty())
    return "invalid layout: " + error;
  return {};
}

SetstripeRequest SetstripeParser::parse(int argc, char** argv, const FurtherOptions& further) {
  const std::string shortOptions = kSetstripeLetters + further.shortOptions;
  auto longOptions = further.longOptions;
  longOptions.insert(longOptions.end(), std::begin(kSetstripeOptions), std::end(kSetstripeOptions));
  OptionReader reader(argc, argv, shortOptions.c_str(), longOptions.data());
  for (int option; (option = reader.next()) != -1 && request_.error.empty();) {
    bool wrong = option == '?' || option == ':';
    if (option == 's') option = 'S';
    request_.given.insert(option);
    if (auto taken = further.take ? further.take(option, reader.argument()) : std::nullopt)
      request_.error = *taken;
    else if (option == kLongUnsupported)
      request_.error =
          "option '" + reader.word() + "' is not supported: a layout is set as a whole";
    else if (option == 'N' && !reader.hasArgument())
      request_.error = takeMirror(reader.takeNumberAfter());
    else
      request_.error = wrong ? reader.complaint(option) : take(option, reader.argument());
    if (request_.help) return request_;
  }
  if (!request_.error.empty()) return request_;
  request_.paths.assign(argv + reader.firstPositional(), argv + argc);
  request_.error = finish();
  if (request_.error.empty() && request_.paths.empty() && !further.pathsAreOptional)
    request_.error = "FILE must be specified";
  return request_;
}

}  // namespace

SetstripeRequest parseSetstripe(int argc, char** argv, const FurtherOptions& further) {
  return SetstripeParser().parse(argc, argv, further);
}

}  // namespace trainfs::tfs
