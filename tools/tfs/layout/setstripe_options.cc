#include "tfs/layout/setstripe_options.h"

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <utility>

#include "admin/output/sizes.h"
#include "striping/layout.h"
#include "tfs/cli/input_text.h"
#include "tiering/parity_rule.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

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
  SetstripeRequest parse(int argc, char** argv, OptionTable table);

 private:
  OptionTable options();
  std::string takePattern(const std::string& value);
  std::string takeCount(const std::string& value);
  std::string takeSize(const std::string& value);
  std::string takeIndex(const std::string& value);
  std::string takeOsts(const std::string& value);
  std::string takePool(const std::string& value);
  std::string takeEnd(const std::string& value);
  std::string takeMode(const std::string& value);
  std::string takeCopies(const std::string& value);
  std::string takeMirror(const std::string& value);
  std::string takeParity(const std::string& value);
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
  for (const std::string& item : splitAtCommas(value)) {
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

std::string SetstripeParser::takeParity(const std::string& value) {
  request_.parity = tiering::parseCodeChoice(value);
  if (request_.parity) return {};
  return "invalid code '" + value + "' for --parity: expected " + tiering::kCodeChoices;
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

std::string SetstripeParser::takePattern(const std::string& value) {
  current_.onMdt = value == "mdt";
  if (value == "raid0" || value == "mdt") return {};
  return "layout '" + value + "' is unknown; expected 'raid0' or 'mdt'";
}

// The names of lfs. --count, --size, --index and -s are from its older releases. cli/lfs_gaps.cc
// has more options that are refused.
OptionTable SetstripeParser::options() {
  const auto with = [this](auto method) { return std::bind_front(method, this); };
  const auto into = [](std::string& path, const char* ifEmpty) {
    return [&path, ifEmpty](const char* value) { return (path = value).empty() ? ifEmpty : ""; };
  };
  const auto refuseChange = [](const std::string& typed) {
    return "option '" + typed + "' is not supported: a layout is set as a whole";
  };
  return {{"stripe-count stripe_count count", 'c', with(&SetstripeParser::takeCount)},
          {"stripe-size stripe_size size", "Ss", with(&SetstripeParser::takeSize)},
          {"stripe-index stripe_index index", 'i', with(&SetstripeParser::takeIndex)},
          {"ost ost-list ost_list", 'o', with(&SetstripeParser::takeOsts)},
          {"pool", 'p', with(&SetstripeParser::takePool)},
          {"component-end comp-end", 'E', with(&SetstripeParser::takeEnd)},
          {"layout", 'L', with(&SetstripeParser::takePattern)},
          {"delete", 'd', request_.remove},
          {"copy", 0, into(request_.copyFrom, "option '--copy' needs a path")},
          {"yaml", 'y', into(request_.yamlFrom, "option '--yaml' needs a file")},
          {"mode", 0, with(&SetstripeParser::takeMode)},
          {"copies", 0, with(&SetstripeParser::takeCopies)},
          {"parity", 0, with(&SetstripeParser::takeParity)},
          {"mirror-count", 'N', with(&SetstripeParser::takeMirror), kOptionalNumber},
          {"overstripe-count", 'C',
           refusal("overstriping (-C) is not supported: a file has one stripe per OST")},
          {"extension-size ext-size", 'z', refusal("extension components (-z) are not supported")},
          {"", 'I', refusal("option -I is not supported: components of a file cannot be changed")},
          {"component-add comp-add component-del comp-del component-set comp-set", 0, refuseChange,
           no_argument}};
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
  current_ = {.stripeBytes = current_.stripeBytes,
              .stripeCount = current_.stripeCount,
              .pool = current_.pool,
              .copies = current_.copies};
  return {};
}

std::string SetstripeParser::finish() {
  auto& components = request_.layout.components;
  bool asked = current_.anything() || !components.empty() || openMirrors_ != 0;
  if (!request_.yamlFrom.empty() && (asked || request_.remove || !request_.copyFrom.empty()))
    return "can't specify --yaml with -c, -S, -i, -o, -p, -E, -N, -d, --copies or --copy";
  if (request_.remove && (asked || !request_.copyFrom.empty()))
    return "option -d is mutually exclusive with -c, -S, -i, -o, -p, -E, -N, --copies and --copy";
  if (request_.remove && request_.parity) return "option -d is mutually exclusive with --parity";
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

SetstripeRequest SetstripeParser::parse(int argc, char** argv, OptionTable table) {
  std::ranges::move(options(), std::back_inserter(table));
  request_.paths = request_.parse(argc, argv, table);
  if (!request_.hasStopped()) request_.error = finish();
  return request_;
}

}  // namespace

SetstripeRequest parseLayoutOptions(int argc, char** argv, const OptionTable& ownOptions) {
  return SetstripeParser().parse(argc, argv, ownOptions);
}

SetstripeRequest parseSetstripe(int argc, char** argv) {
  auto request = parseLayoutOptions(argc, argv, {});
  if (!request.hasStopped() && request.paths.empty()) request.error = "FILE must be specified";
  return request;
}

}  // namespace trainfs::tfs
