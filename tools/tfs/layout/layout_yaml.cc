#include "tfs/layout/layout_yaml.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "admin/output/sizes.h"
#include "striping/layout.h"
#include "tfs/cli/command.h"
#include "tfs/cli/input_text.h"
#include "tfs/layout/yaml_tree.h"
#include "tiering/parity_rule.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kTemplateBytesMax = 4 * kMiB;
constexpr const char* kExpected = "expected the output of 'getstripe --yaml -d PATH'";

// Keys are listed without the prefix "lmm_", which only files have. Any other key is an error, so
// that a misspelled one cannot go unnoticed.
const std::set<std::string> kComponentKeys = {
    "stripe_count", "stripe_size",     "stripe_offset",       "pattern",           "pool",
    "copies",       "lcme_flags",      "lcme_extent.e_start", "lcme_extent.e_end", "extension_size",
    "parity",       "parity_when_cold"};
const std::set<std::string> kHeaderKeys = {"lcm_mirror_count", "lcm_entry_count", "components"};
const std::set<std::string> kStateKeys = {
    "magic",       "seq",       "object_id",      "fid",
    "layout_gen",  "mdt_index", "objects",        "lcm_layout_gen",
    "lcm_magic",   "lcm_size",  "lcm_flags",      "lcme_id",
    "lcme_offset", "lcme_size", "lcme_mirror_id", "lcme_timestamp"};

// The keys of the top level, or of one component.
struct Section {
  size_t line = 1;
  std::map<std::string, const YamlNode*> values;

  const YamlNode* find(const std::string& key) const {
    const auto found = values.find(key);
    return found == values.end() ? nullptr : found->second;
  }
};

std::string plainKey(std::string_view key) {
  for (const std::string_view prefix : {"(Default) ", "lmm_"})
    if (key.starts_with(prefix)) key.remove_prefix(prefix.size());
  return std::string(key);
}

// Older releases of lfs print "component0:" instead of a list.
bool isNumberedComponent(const std::string& key) {
  constexpr std::string_view kWord = "component";
  return key.starts_with(kWord) && parseUnsigned(key.substr(kWord.size()));
}

std::string excerpt(const std::string& text) {
  constexpr size_t kShownBytes = 40;
  return "'" + text.substr(0, kShownBytes) + (text.size() > kShownBytes ? "...'" : "'");
}

// Reading goes on after an error, and only the first one is reported.
class TemplateReader {
 public:
  LayoutTemplate read(const YamlNode& root) {
    collect(root, top_);
    if (error_.empty()) chooseSections();
    Layout layout;
    if (error_.empty()) layout = joinMirrors();
    if (error_.empty()) layout.parity = readParity();
    if (!error_.empty()) return {error_, {}};
    return {{}, std::move(layout)};
  }

 private:
  void fail(size_t line, const std::string& what) {
    if (error_.empty()) error_ = std::to_string(line) + ": " + what;
  }
  void failValue(const YamlNode& node, const std::string& expected) {
    fail(node.line, "invalid " + node.key + " " + excerpt(node.text) + ": expected " + expected);
  }

  void collect(const YamlNode& mapping, Section& section) {
    if (mapping.kind != YamlNode::Kind::kMapping)
      return fail(mapping.line, std::string("this is not a layout; ") + kExpected);
    const bool isTop = &section == &top_;
    for (const YamlNode& node : mapping.children) {
      const std::string key = plainKey(node.key);
      if (!section.values.emplace(key, &node).second)
        return fail(node.line, excerpt(node.key) + " occurs twice; " + kExpected + " for one path");
      if (key == "sub_layout" || key == "composite_header") {
        if (node.kind != YamlNode::Kind::kScalar || !node.text.empty()) collect(node, section);
      } else if (isTop && isNumberedComponent(key)) {
        addSection(node);
      } else if (isTop && key == "components") {
        if (node.children.empty()) fail(node.line, "there are no components");
        for (const YamlNode& each : node.children) addSection(each);
      } else if (kComponentKeys.contains(key) || (isTop && kHeaderKeys.contains(key))) {
        if (node.kind != YamlNode::Kind::kScalar)
          fail(node.line, node.key + " must have a single value");
      } else if (!kStateKeys.contains(key)) {
        fail(node.line, "unknown key " + excerpt(node.key) + "; see 'man tfs-setstripe'");
      }
    }
  }

  void addSection(const YamlNode& node) {
    Section section{.line = node.line};
    collect(node, section);
    sections_.push_back(std::move(section));
  }

  // A plain layout is its own only component.
  void chooseSections() {
    const auto stray = std::ranges::find_if(
        top_.values, [](const auto& value) { return kComponentKeys.contains(value.first); });
    const bool isPlain = stray != top_.values.end();
    if (isPlain && !sections_.empty())
      return fail(stray->second->line, excerpt(stray->second->key) +
                                           " is outside the components; " + kExpected +
                                           " for one path");
    if (!isPlain && sections_.empty())
      return fail(1, std::string("there is no layout; ") + kExpected);
    const YamlNode* count = top_.find("lcm_entry_count");
    if (count != nullptr && count->text != "0" && parseUnsigned(count->text) != sections_.size())
      failValue(*count, "the number of components, " + std::to_string(sections_.size()) +
                            "; is the file complete?");
    if (isPlain) sections_.push_back(top_);
  }

  uint32_t number(const YamlNode& node, uint32_t most, const char* orElse = "") {
    const auto value = parseUnsigned(node.text);
    if (value && *value <= most) return static_cast<uint32_t>(*value);
    failValue(node, "a number up to " + std::to_string(most) + orElse);
    return 0;
  }

  uint64_t bytes(const YamlNode& node) {
    uint64_t value = 0;
    if (parseStripeSize(node.text, value) && value % kBlockBytes == 0) return value;
    failValue(node, "a size that is a multiple of 64K");
    return 0;
  }

  // Returns true for data on the MDT. Flags such as "init" and "stale" are state.
  bool checkKind(const Section& section) {
    if (const YamlNode* flags = section.find("lcme_flags"))
      for (const std::string kind : {"extension", "parity"})
        if (flags->text.find(kind) != std::string::npos)
          fail(flags->line, kind + " components are not supported");
    if (const YamlNode* size = section.find("extension_size"))
      fail(size->line, "extension components are not supported");
    const YamlNode* pattern = section.find("pattern");
    if (pattern == nullptr) return false;
    const std::string& name = pattern->text;
    if (name.find("overstriped") != std::string::npos)
      fail(pattern->line, "overstriping is not supported: a file has one stripe per OST");
    // Older releases of lfs print numbers.
    if (name == "mdt" || name == "100") return true;
    if (name != "raid0" && name != "released" && name != "0" && name != "1")
      failValue(*pattern, "raid0 or mdt");
    return false;
  }

  void readStriping(const Section& section, Component& component) {
    if (const YamlNode* size = section.find("stripe_size"))
      if (const uint64_t value = bytes(*size); value != 0) component.stripeBytes = value;
    if (const YamlNode* count = section.find("stripe_count")) {
      const bool isAll = count->text == "-1" || count->text == "65535";
      component.stripeCount =
          isAll ? kStripeCountAll : std::max(1U, number(*count, kStripesMax, ", or -1"));
    }
    // With objects, the offset is where the template's file happens to be.
    if (const YamlNode* offset = section.find("stripe_offset");
        offset != nullptr && offset->text != "-1") {
      const uint32_t ost = number(*offset, kSingleOstChains - 1, ", or -1");
      if (section.find("objects") == nullptr) component.stripeOffset = ost;
    }
    if (const YamlNode* pool = section.find("pool"); pool != nullptr && pool->text != "none" &&
                                                     pool->text != "ignore" &&
                                                     pool->text != "inherit") {
      component.pool = pool->text;
      if (const auto wrong = striping::checkPoolName(pool->text); !wrong.empty())
        fail(pool->line, "invalid pool " + excerpt(pool->text) + ": " + wrong);
    }
    if (const YamlNode* copies = section.find("copies"))
      component.copies = static_cast<uint8_t>(number(*copies, kCopiesMax));
  }

  // The code of an encoded file becomes the setting, unless it has one.
  ParityCode readParity() {
    ParityCode code;
    for (const char* key : {"parity", "parity_when_cold"}) {
      for (const Section& section : sections_) {
        const YamlNode* node = section.find(key);
        if (node == nullptr) continue;
        const auto choice = tiering::parseCodeChoice(node->text);
        if (!choice) failValue(*node, tiering::kCodeChoices);
        code = choice.value_or(code);
      }
    }
    return code;
  }

  Component readComponent(const Section& section, uint64_t previousEndBytes) {
    Component component{.startBytes = previousEndBytes};
    if (const YamlNode* start = section.find("lcme_extent.e_start"))
      component.startBytes = bytes(*start);
    if (const YamlNode* end = section.find("lcme_extent.e_end");
        end != nullptr && end->text != "EOF" && end->text != "eof" && end->text != "-1")
      component.endBytes = bytes(*end);
    if (!error_.empty()) return component;
    component.stripeBytes = striping::defaultStripeBytes(component.endBytes);
    if (checkKind(section))
      component.pattern = Pattern::kMdt;
    else
      readStriping(section, component);
    return component;
  }

  // Each mirror of lfs starts again at offset 0.
  std::vector<Layout> readMirrors() {
    std::vector<Layout> mirrors;
    uint64_t endBytes = 0;
    for (const Section& section : sections_) {
      const Component component = readComponent(section, endBytes);
      if (!error_.empty()) return {};
      if (mirrors.empty() || component.startBytes == 0) mirrors.emplace_back();
      mirrors.back().components.push_back(component);
      endBytes = component.endBytes;
      // The MDS ends a component within a stripe when one of its OSTs is full.
      Layout checked = mirrors.back();
      const bool isSplit = section.find("objects") != nullptr && endBytes != kExtentEof &&
                           endBytes % component.stripeBytes != 0;
      wasSplit_ = wasSplit_ || isSplit;
      if (isSplit) checked.components.back().endBytes = kExtentEof;
      if (wasSplit_) checked = striping::shapeOf(checked);
      if (const auto wrong = striping::checkLayout(checked); !wrong.empty())
        fail(section.line, "invalid layout: " + wrong);
    }
    return mirrors;
  }

  Layout joinMirrors() {
    const auto mirrors = readMirrors();
    if (!error_.empty()) return {};
    const YamlNode* declared = top_.find("lcm_mirror_count");
    const size_t line = declared == nullptr ? 1 : declared->line;
    const size_t copies =
        std::max<size_t>(mirrors.size(), declared == nullptr ? 0 : number(*declared, kCopiesMax));
    if (copies > kCopiesMax)
      fail(line, "too many mirrors: a file has at most " + std::to_string(kCopiesMax) + " copies");
    if (std::ranges::count(mirrors, mirrors.front()) != std::ssize(mirrors))
      fail(line,
           "mirrors with different layouts are not supported: all copies of a file have the "
           "same stripes and the same pool");
    Layout layout = wasSplit_ ? striping::shapeOf(mirrors.front()) : mirrors.front();
    // tfs prints the copies of each component, and they can differ.
    const bool hasCopies = std::ranges::any_of(
        layout.components, [](const Component& component) { return component.copies != 0; });
    for (Component& component : layout.components)
      if (copies > 1 && !hasCopies && !component.isOnMdt())
        component.copies = static_cast<uint8_t>(copies);
    if (const auto wrong = striping::checkLayout(layout); !wrong.empty())
      fail(sections_.back().line, "invalid layout: " + wrong);
    return layout;
  }

  Section top_;
  std::vector<Section> sections_;
  bool wasSplit_ = false;
  std::string error_;
};

}  // namespace

LayoutTemplate parseLayoutYaml(std::string_view text) {
  const YamlTree tree = parseYamlTree(text);
  if (!tree.error.empty()) return {tree.error + "; " + kExpected, {}};
  return TemplateReader().read(tree.root);
}

int loadLayoutYaml(const char* command, const std::string& path, Layout& layout) {
  const auto text = readInputText(path, kTemplateBytesMax);
  if (!text) {
    const int code = text.error().code();
    const std::string why = code == EFBIG ? "it is larger than 4 MiB" : std::strerror(code);
    return failure(command, "cannot read the template '" + path + "': " + why, code);
  }
  auto parsed = parseLayoutYaml(*text);
  if (!parsed.error.empty())
    return failure(command, (path == "-" ? "standard input" : path) + ":" + parsed.error, EINVAL);
  layout = std::move(parsed.layout);
  return 0;
}

}  // namespace trainfs::tfs
