#include "trainfs/base/exception_words.h"

#include <string_view>

namespace trainfs {
namespace {

bool drop(std::string_view& text, std::string_view prefix) {
  if (!text.starts_with(prefix)) return false;
  text.remove_prefix(prefix.size());
  return true;
}

// Of "::connect(fd, address(x)): WHY" the call. Of prose with brackets in it nothing.
void dropCall(std::string_view& text) {
  size_t open = text.find('(');
  if (open == text.npos || text.substr(0, open).find(' ') != text.npos) return;
  int depth = 0;
  for (size_t i = open; i < text.size(); ++i) {
    depth += (text[i] == '(') - (text[i] == ')');
    if (depth != 0) continue;
    if (text.substr(i + 1).starts_with(": ")) text.remove_prefix(i + 3);
    return;
  }
}

// Up to the next "; ", which goes, too.
std::string_view nextPart(std::string_view& text) {
  auto part = text.substr(0, text.find("; "));
  text.remove_prefix(std::min(text.size(), part.size() + 2));
  return part;
}

std::string withoutStop(std::string_view text) {
  if (text.ends_with('.')) text.remove_suffix(1);
  return std::string(text);
}

}  // namespace

// KJ writes "expected CONDITION; TEXT; EXPRESSION = VALUE; ...", or "CALL: TEXT; ..." of a system
// call, and "remote exception: " in front of what the peer says.
std::string words(const kj::Exception& exception) {
  std::string_view text = exception.getDescription().cStr();
  text = text.substr(0, text.find('\n'));
  text = text.substr(0, text.find(".  "));  // advice to programmers
  while (drop(text, "remote exception: ")) {
  }
  if (text == "operation timed out") return "timed out waiting for a reply";
  if (text.starts_with("expected ") && text.find("; ") != text.npos) nextPart(text);
  dropCall(text);
  std::string said = withoutStop(nextPart(text));
  for (const char* before = ": "; !text.empty();) {
    auto part = nextPart(text);
    size_t equals = part.find(" = ");
    auto value = equals == part.npos ? part : part.substr(equals + 3);
    if (value.empty()) continue;
    said += (equals == part.npos ? "; " : before) + withoutStop(value);
    before = equals == part.npos ? ": " : ", ";
  }
  return said;
}

}  // namespace trainfs
