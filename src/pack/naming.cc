#include "pack/naming.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <map>
#include <tuple>

#include "pack/row_reader.h"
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

// What precedes the types of each folder: its name, if some sample has one type both there and in
// an earlier folder.
std::vector<std::string> pairedTypePrefixes(const std::vector<SourceFile>& files,
                                            const std::vector<std::string>& folders) {
  std::vector<std::tuple<std::string, std::string, size_t>> parts;  // joined key, type and folder
  std::vector<bool> hasFile(folders.size()), hasPartner(folders.size());
  for (const SourceFile& file : files) {
    const auto place = pairedPlaceOf(file, folders);
    if (!place) continue;
    const SampleName name = splitName(file.name);
    std::string key(name.key);
    key.replace(place->position, folders[place->folder].size(), folders.front());
    parts.emplace_back(std::move(key), lowerCase(name.type), place->folder);
    hasFile[place->folder] = true;
  }
  std::ranges::sort(parts);
  std::vector<std::string> prefixes(folders.size());
  for (size_t i = 1; i < parts.size(); ++i) {
    const auto& [key, type, folder] = parts[i];
    const auto& [lastKey, lastType, lastFolder] = parts[i - 1];
    if (key != lastKey || folder == lastFolder) continue;
    hasPartner[folder] = hasPartner[lastFolder] = true;
    if (type == lastType) prefixes[folder] = folders[folder] + ".";
  }
  for (size_t folder = 0; folder < folders.size(); ++folder)
    if (!hasFile[folder])
      throw Failure(ENOENT, "--pair: no sample has a file in a folder called " + folders[folder]);
  // Otherwise masks/1_mask.png would pass for an image.
  for (size_t folder = 0; folder < folders.size(); ++folder)
    if (!hasPartner[folder])
      throw Failure(ENOENT, "--pair: no file in " + folders[folder] +
                                " has a partner; the names must be equal up to the type");
  return prefixes;
}

// Moves the files of all folders into the first one.
void pairFolders(std::vector<SourceFile>& files, const std::vector<std::string>& folders) {
  const auto typePrefixes = pairedTypePrefixes(files, folders);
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

// The labels have no numbers yet.
void addClassLabels(std::vector<SourceFile>& files, ClassFolder which) {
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
    samples.emplace(name.key, &file);
  }
  std::vector<SourceFile> labels;
  labels.reserve(samples.size());
  for (const auto& [key, file] : samples) {
    labels.push_back({.name = fmt::format("{}.{}", key, kClassLabelType),
                      .mtimeNanoseconds = file->mtimeNanoseconds,
                      .mode = file->mode,
                      .label = 0});
  }
  std::ranges::move(labels, std::back_inserter(files));
}

// Numbers the folders that keep a sample, and removes the labels of the others.
std::vector<std::string> numberClasses(std::vector<SourceFile>& files, ClassFolder which,
                                       const PlanOptions& plan) {
  std::vector<Notice> aside;
  if (!plan.keepsIncomplete)
    aside = makePlan(files, {.shuffles = false, .parts = plan.parts}, &SourceFile::sizeBytes)
                .incomplete;
  std::map<std::string, int32_t, std::less<>> numbers;
  for (const SourceFile& file : files) {
    if (file.label < 0) continue;
    const std::string key(splitName(file.name).key);
    if (!std::ranges::binary_search(aside, key, {}, &Notice::name))
      numbers.emplace(classFolderOf(file.name, which), 0);
  }
  if (numbers.size() < 2)
    throw Failure(
        EINVAL,
        fmt::format("--classes needs two class folders or more, and found {}; {}", numbers.size(),
                    aside.empty() ? "pack the directory that has one folder for each class"
                                  : "incomplete samples do not count, see --parts"));
  std::vector<std::string> classes;
  for (auto& [folder, number] : numbers) {
    number = static_cast<int32_t>(classes.size());
    classes.push_back(folder);
  }
  std::erase_if(files, [&](const SourceFile& file) {
    return file.label >= 0 && !numbers.contains(classFolderOf(file.name, which));
  });
  for (SourceFile& file : files) {
    if (file.label < 0) continue;
    file.label = numbers.find(classFolderOf(file.name, which))->second;
    file.sizeBytes = std::to_string(file.label).size();
  }
  return classes;
}

// Without the suffix of the compression, a file and its compressed copy get the same name.
void nameJsonlFiles(std::vector<SourceFile>& files, const SourceOptions& options) {
  for (SourceFile& file : files) {
    if (const std::string_view name = jsonlName(file, options.jsonlSuffixes); !name.empty())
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

std::vector<std::string> applyNaming(std::vector<SourceFile>& files, const SourceOptions& options,
                                     const PlanOptions& plan) {
  if (!options.changesFiles()) return {};
  if (options.takesRows == true) {
    nameJsonlFiles(files, options);
  } else {
    if (options.keyEndsAtLastDot == true) endKeysAtLastDot(files);
    if (options.pairedFolders) pairFolders(files, *options.pairedFolders);
    if (options.classes != ClassFolder::kNone) addClassLabels(files, options.classes);
  }
  std::ranges::sort(files, {}, &SourceFile::name);
  const auto twice = std::ranges::adjacent_find(files, {}, &SourceFile::name);
  if (twice != files.end()) failAsOneName(twice[0], twice[1], twice->name);
  if (options.classes == ClassFolder::kNone) return {};
  return numberClasses(files, options.classes, plan);
}

}  // namespace trainfs::tfs::pack
