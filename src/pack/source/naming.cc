#include "pack/source/naming.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <map>
#include <set>

#include "pack/plan.h"
#include "pack/source/row_reader.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs::pack {
namespace {

constexpr std::string_view kClassLabelType = "cls";  // WebDataset decodes it as an integer

void storeAs(SourceFile& file, std::string name) {
  if (name == file.name) return;
  if (file.origin.empty()) file.origin = file.name;
  file.name = std::move(name);
}

[[noreturn]] void failAsOneName(const SourceFile& first, const SourceFile& second,
                                std::string_view name) {
  throw Failure(EINVAL, fmt::format("{} and {} would both be stored as {}; rename or remove one",
                                    first.path(), second.path(), name));
}

// Other readers of WebDataset tars end a key at the first dot, so the key must have none.
void endKeysAtLastDot(std::vector<SourceFile>& files) {
  std::vector<std::pair<std::string_view, const SourceFile*>> byKey;
  for (SourceFile& file : files) {
    const SampleName split = splitName(file.name);
    if (split.type.empty()) continue;
    std::string name = file.name;
    if (!name.ends_with('.'))
      std::replace(name.begin() + split.key.size(), name.begin() + name.rfind('.'), '.', '_');
    storeAs(file, std::move(name));
    byKey.emplace_back(splitName(file.name).key, &file);
  }
  std::ranges::sort(byKey);
  for (size_t i = 1; i < byKey.size(); ++i) {
    const auto& [key, file] = byKey[i];
    const auto& [lastKey, last] = byKey[i - 1];
    if (key == lastKey && file->path().compare(0, key.size(), last->path(), 0, key.size()) != 0)
      failAsOneName(*last, *file, key);
  }
}

struct PairedPlace {
  size_t folder = 0, position = 0;  // in the list of folders, and in the name
};

// The innermost of the folders that the file is in.
std::optional<PairedPlace> pairedPlaceOf(const SourceFile& file,
                                         const std::vector<std::string>& folders) {
  std::optional<PairedPlace> place;
  if (splitName(file.name).type.empty()) return place;
  for (size_t folder = 0; folder < folders.size(); ++folder) {
    const size_t position = findFolder(file.name, folders[folder]);
    if (position != std::string::npos && (!place || position > place->position))
      place = {folder, position};
  }
  return place;
}

// Moves the files of all folders into the first one.
void pairFolders(std::vector<SourceFile>& files, const std::vector<std::string>& folders) {
  std::vector<std::set<std::string>> types(folders.size());
  for (const SourceFile& file : files)
    if (const auto place = pairedPlaceOf(file, folders))
      types[place->folder].insert(lowerCase(splitName(file.name).type));
  std::set<std::string> taken;
  std::vector<std::string> typePrefixes;
  for (size_t folder = 0; folder < folders.size(); ++folder) {
    if (types[folder].empty())
      throw Failure(ENOENT, "--pair: no sample has a file in a folder called " + folders[folder]);
    const bool sharesType =
        std::ranges::any_of(types[folder], [&](const auto& type) { return taken.contains(type); });
    typePrefixes.push_back(sharesType ? folders[folder] + "." : "");
    taken.merge(types[folder]);
  }
  for (SourceFile& file : files) {
    const auto place = pairedPlaceOf(file, folders);
    if (!place) continue;
    std::string name = file.name;
    name.insert(splitName(file.name).key.size() + 1, typePrefixes[place->folder]);
    name.replace(place->position, folders[place->folder].size(), folders.front());
    storeAs(file, std::move(name));
  }
}

// Empty for a file directly in the source.
std::string_view classFolderOf(std::string_view name, ClassFolder which) {
  const size_t end = which == ClassFolder::kTop ? name.find('/') : name.rfind('/');
  if (end == std::string_view::npos) return {};
  name = name.substr(0, end);
  return name.substr(name.rfind('/') + 1);
}

std::vector<std::string> addClassLabels(std::vector<SourceFile>& files, ClassFolder which) {
  std::map<std::string_view, int32_t> numbers;
  std::map<std::string_view, const SourceFile*> samples;  // the first file of each key
  for (SourceFile& file : files) {
    const SampleName name = splitName(file.name);
    if (name.type.empty()) continue;
    const std::string_view folder = classFolderOf(file.name, which);
    if (folder.empty()) {
      file.extraReason = "it is in no class folder";
      continue;
    }
    if (lowerCase(name.type) == kClassLabelType)
      throw Failure(EINVAL, file.path() + ": it is a class label already; omit --classes");
    numbers.emplace(folder, 0);
    samples.emplace(name.key, &file);
  }
  if (numbers.size() < 2)
    throw Failure(EINVAL, fmt::format("--classes needs two class folders or more, and found {}; "
                                      "pack the directory that has one folder for each class",
                                      numbers.size()));
  std::vector<std::string> classes;
  for (auto& [folder, number] : numbers) {
    number = static_cast<int32_t>(classes.size());
    classes.emplace_back(folder);
  }
  std::vector<SourceFile> labels;
  for (const auto& [key, file] : samples) {
    const int32_t label = numbers.at(classFolderOf(file->name, which));
    labels.push_back({.name = fmt::format("{}.{}", key, kClassLabelType),
                      .sizeBytes = std::to_string(label).size(),
                      .mtimeNanoseconds = file->mtimeNanoseconds,
                      .mode = file->mode,
                      .label = label});
  }
  std::ranges::move(labels, std::back_inserter(files));
  return classes;
}

// Without the suffix of the compression, a file and its compressed copy get the same name.
void nameJsonlFiles(std::vector<SourceFile>& files) {
  for (SourceFile& file : files) {
    if (const std::string_view name = jsonlName(file.name); !name.empty())
      storeAs(file, std::string(name));
    else
      file.extraReason = "it is not a JSONL file";
  }
}

}  // namespace

bool SourceOptions::changesFiles() const {
  return followsLinks == true || skipsHidden == true || keyEndsAtLastDot == true ||
         takesRows == true || (pairedFolders && !pairedFolders->empty()) ||
         classes != ClassFolder::kNone;
}

std::string parsePairedFolders(std::string_view text, std::vector<std::string>& folders) {
  folders.clear();
  if (text == "none") return {};
  bool isValid = true;
  for (size_t begin = 0; begin <= text.size();) {
    const size_t end = std::min(text.find(',', begin), text.size());
    std::string folder(text.substr(begin, end - begin));
    folder.erase(0, folder.find_first_not_of(' '));
    folder.erase(folder.find_last_not_of(" /") + 1);
    isValid &= !folder.empty() && folder.find('/') == std::string::npos &&
               std::ranges::count(folders, folder) == 0;
    folders.push_back(std::move(folder));
    begin = end + 1;
  }
  if (isValid && folders.size() >= 2) return {};
  return fmt::format(
      "--pair must list names of folders, as in 'images,labels', or be none, not '{}'", text);
}

size_t findFolder(std::string_view name, std::string_view folder) {
  size_t found = std::string_view::npos;
  for (size_t begin = 0, end = name.find('/'); end != std::string_view::npos;
       begin = end + 1, end = name.find('/', begin))
    if (name.substr(begin, end - begin) == folder) found = begin;
  return found;
}

std::vector<std::string> applyNaming(std::vector<SourceFile>& files, const SourceOptions& options) {
  std::vector<std::string> classes;
  if (!options.changesFiles()) return classes;
  if (options.takesRows == true) {
    nameJsonlFiles(files);
  } else {
    if (options.keyEndsAtLastDot == true) endKeysAtLastDot(files);
    if (options.pairedFolders) pairFolders(files, *options.pairedFolders);
    if (options.classes != ClassFolder::kNone) classes = addClassLabels(files, options.classes);
  }
  std::ranges::sort(files, {}, &SourceFile::name);
  const auto twice = std::ranges::adjacent_find(files, {}, &SourceFile::name);
  if (twice != files.end()) failAsOneName(twice[0], twice[1], twice->name);
  return classes;
}

}  // namespace trainfs::tfs::pack
