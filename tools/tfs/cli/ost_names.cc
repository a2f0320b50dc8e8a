#include "tfs/cli/ost_names.h"

#include <charconv>
#include <string_view>

#include "admin/output/plain_text.h"
#include "trainfs/base/values.h"
#include "trainfs/types.h"

namespace trainfs::tfs {
namespace {

bool takePrefix(std::string_view& text, std::string_view prefix) {
  if (!text.starts_with(prefix)) return false;
  text.remove_prefix(prefix.size());
  return true;
}

bool takeSuffix(std::string_view& text, std::string_view suffix) {
  if (!text.ends_with(suffix)) return false;
  text.remove_suffix(suffix.size());
  return true;
}

bool takeNumber(std::string_view& text, int base, uint32_t& number) {
  auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  text.remove_prefix(end - text.data());
  return error == std::errc();
}

// FIRST, FIRST-LAST or FIRST-LAST/STEP.
bool takeRange(std::string_view& text, std::vector<uint32_t>& osts) {
  uint32_t first = 0, last = 0, step = 1;
  if (!takeNumber(text, 16, first)) return false;
  last = first;
  if (takePrefix(text, "-")) {
    if (!takeNumber(text, 16, last)) return false;
    if (takePrefix(text, "/") && !takeNumber(text, 10, step)) return false;
  }
  if (last < first || last >= kSingleOstChains || step == 0) return false;
  for (uint64_t index = first; index <= last; index += step)
    osts.push_back(static_cast<uint32_t>(index));
  return true;
}

bool takeIndexes(std::string_view text, std::vector<uint32_t>& osts) {
  if (!takePrefix(text, "[")) {
    uint32_t index = 0;
    if (!takeNumber(text, 16, index) || !text.empty() || index >= kSingleOstChains) return false;
    osts.push_back(index);
    return true;
  }
  if (!takeSuffix(text, "]")) return false;
  do {
    if (!takeRange(text, osts)) return false;
  } while (takePrefix(text, ","));
  return text.empty();
}

// A path, or what one mounts: has a slash, and not in brackets, as OST[0-a/2].
bool namesFileSystem(const std::string& word) {
  if (word == "." || word == "..") return true;
  auto slash = word.find('/');
  auto bracket = word.rfind('[', slash);
  return slash != word.npos && (bracket == word.npos || word.find(']', bracket) < slash);
}

}  // namespace

std::string parseOstNames(const std::string& word, const std::string& fsname,
                          std::vector<uint32_t>& osts) {
  std::string_view text = word;
  takePrefix(text, fsname + "-");
  takeSuffix(text, "_UUID");
  if (takePrefix(text, "OST") && takeIndexes(text, osts)) return {};
  return "'" + word + "' is not an OST name; examples: OST0003, " + fsname + "-OST0003, OST[0-a/2]";
}

std::string parseOsts(const std::vector<std::string>& words, const std::string& fsname,
                      std::vector<uint32_t>& osts) {
  for (const std::string& word : words) {
    if (auto index = parseUnsigned(word); index && *index < kSingleOstChains)
      osts.push_back(static_cast<uint32_t>(*index));
    else if (auto wrong = parseOstNames(word, fsname, osts); !wrong.empty())
      return wrong;
  }
  return {};
}

std::string parseOneOst(const std::string& word, const std::string& fsname, uint32_t& ost) {
  std::vector<uint32_t> osts;
  if (!parseOsts({word}, fsname, osts).empty() || osts.size() != 1)
    return "'" + printable(word) + "' is not one OST of " + fsname + "; examples: 10, OST000a, " +
           fsname + "-OST000a";
  ost = osts.front();
  return {};
}

std::vector<std::string> takePlaces(std::vector<std::string>& words) {
  std::vector<std::string> places;
  while (!words.empty() && namesFileSystem(words.back())) {
    places.insert(places.begin(), words.back());
    words.pop_back();
  }
  return places;
}

}  // namespace trainfs::tfs
