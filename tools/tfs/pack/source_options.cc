#include "tfs/pack/source_options.h"

#include "pack/codec.h"
#include "pack/files.h"
#include "pack/patterns.h"
#include "tfs/cli/input_text.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {

CommandOption jsonlSuffixOption(std::vector<std::string>& suffixes) {
  const auto take = [&suffixes](const std::string& value) -> std::string {
    const size_t begin = value.find_first_not_of("*.");
    if (begin == std::string::npos) return "--suffix needs the end of a file name, such as .json";
    const std::string word = lowerCase(value.substr(begin));
    suffixes.push_back("." + std::string(pack::withoutCompressedSuffix(word)));
    return {};
  };
  return {"suffix", 0, take};
}

std::vector<std::string> withListedPaths(std::vector<std::string> paths,
                                         const std::vector<std::string>& lists) {
  constexpr size_t kListBytesMax = 256 << 20;
  for (const std::string& list : lists) {
    const auto text = readInputText(list, kListBytesMax);
    if (!text) failOn(list, text.error().code());
    auto lines = pack::parsePathList(*text);
    if (lines.empty()) throw Failure(ENODATA, list + ": the list has no paths");
    for (std::string& line : lines) {
      const size_t first = line.find_first_not_of(" \t");
      std::string trimmed = line.substr(first, line.find_last_not_of(" \t") + 1 - first);
      paths.push_back(std::move(trimmed != line && pack::isPresent(line) ? line : trimmed));
    }
  }
  return paths;
}

}  // namespace trainfs::tfs
