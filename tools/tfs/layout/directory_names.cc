#include "tfs/layout/directory_names.h"

#include <sys/xattr.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "striping/directory_stripes.h"
#include "tfs/access/sources.h"
#include "tfs/cli/input_text.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kTextBytesMax = 32 * kKiB;  // kDirectoryStripesMax of them need less

Errno lastStripesError() {
  bool elsewhere = errno == EOPNOTSUPP || errno == ENOSYS;
  return Errno(elsewhere ? ENOTTY : errno == ENODATA ? ENOTDIR : errno);
}

// "1,2". None: it is no such list.
std::vector<uint16_t> parseList(std::string text) {
  if (text.find(' ') != text.npos) return {};
  std::ranges::replace(text, ',', ' ');
  return striping::parseMdts(text);
}

}  // namespace

Result<DirectoryStripes> readStripes(const std::string& path) {
  std::string text(kTextBytesMax, '\0');
  auto length = getxattr(path.c_str(), striping::kStripesXattr, text.data(), text.size());
  if (length < 0) return lastStripesError();
  text.resize(static_cast<size_t>(length));
  auto stripes = striping::parseStripes(text);
  if (stripes.empty()) return Errno(EPROTO);
  return stripes;
}

Status spreadNames(const std::string& path, const std::vector<uint16_t>& mdts) {
  auto wanted = striping::evenStripes(mdts);
  auto text = striping::formatMdts(mdts);
  for (;;) {
    auto now = readStripes(path);
    if (!now) return now.error();
    if (*now == wanted) return Done{};
    if (setxattr(path.c_str(), striping::kStripesXattr, text.data(), text.size(), 0) != 0)
      return lastStripesError();
  }
}

std::vector<uint16_t> chooseMdts(const std::string& path, const MdtChoice& choice,
                                 std::string& why) {
  auto& [given, count] = choice;
  if (given.size() > 1 || count == 1) return given;
  const auto status = askClusterAt(path, kStatusSummary);
  if (!status.error.empty()) {
    why = "cannot list the MDTs: " + status.error;
    return {};
  }
  std::vector<uint16_t> mdts;
  for (auto& mdt : status.mdts)
    if (mdt.active) mdts.push_back(static_cast<uint16_t>(mdt.index));
  if (auto first = std::ranges::find(mdts, given.front()); first != mdts.end())
    std::ranges::rotate(mdts, first);
  if (count > static_cast<int>(mdts.size())) {
    why = "only " + std::to_string(mdts.size()) + " MDTs are active";
    return {};
  }
  if (count > 0) mdts.resize(static_cast<size_t>(count));
  return mdts;
}

std::string MdtChoice::take(char option, const std::string& text) {
  auto wrong = [&](const char* wanted) {
    return std::string("-") + option + " takes " + wanted + ", not '" + text + "'";
  };
  // trainfs has one hash function, and any that lfs offers stands for it.
  if (option == 'H') {
    const bool known = hasWord("xxh3 crush crush2 fnv_1a_64 all_char", text);
    return known ? "" : wrong("xxh3, crush, crush2, fnv_1a_64 or all_char");
  }
  if (option == 'c') {
    count = parseDigits<int>(text).value_or(0);
    const bool isValid = count == -1 || (count >= 1 && count <= static_cast<int>(kMdtsMax));
    return isValid ? "" : wrong("a number of MDTs");
  }
  mdts = parseList(text);
  return mdts.empty() ? wrong("a list of MDT indexes") : "";
}

std::string mdtError(int code) {
  if (code == ENODEV) return "the file system has no such MDT (see 'tfs mdts')";
  if (code == ENOTTY) return "not on a mounted trainfs file system";
  return std::strerror(code);
}

std::string namesError(int code) {
  if (code == EINVAL) return "the root directory cannot be migrated";
  if (code == EPERM) return "only root or the directory's owner may change its MDTs";
  return mdtError(code);
}

}  // namespace trainfs::tfs
