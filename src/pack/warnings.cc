#include "pack/warnings.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include "admin/output/plain_text.h"
#include "pack/codec.h"
#include "pack/plan.h"
#include "pack/row_reader.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs::pack {
namespace {

// The names that a warning is about.
struct WarnedNames {
  uint64_t count = 0;
  std::string_view first;

  void add(std::string_view name) {
    if (count++ == 0) first = name;
  }
};

// `text` has {} for the first name. The count is 0 if there is nothing to warn of.
SourceWarning warningAbout(const WarnedNames& names, const char* kind, const char* option,
                           std::string_view text) {
  const std::string more = names.count > 1 ? fmt::format(" (and {} more)", names.count - 1) : "";
  return {kind, names.count, std::string(names.first), option,
          fmt::format(fmt::runtime(text), printable(names.first) + more)};
}

// A type with a dot is intended if most samples have it, like seg.png, and no other file of the
// sample has its extension.
SourceWarning dotsWarning(const std::vector<SourceFile>& files) {
  std::map<std::string, uint64_t> dottedTypes;
  for (const SourceFile& file : files)
    if (const auto type = splitName(file.name).type; type.find('.') != std::string_view::npos)
      ++dottedTypes[lowerCase(type)];
  if (dottedTypes.empty()) return {};
  std::vector<std::pair<std::string_view, std::string_view>> extensions;  // with their keys
  for (const SourceFile& file : files)
    if (const SampleName name = splitName(file.name); !name.type.empty())
      extensions.emplace_back(name.key, name.type.substr(name.type.rfind('.') + 1));
  std::ranges::sort(extensions);
  uint64_t samples = 0;
  WarnedNames merged, rare;
  std::string_view lastMerged;
  for (size_t i = 0; i < extensions.size(); ++i) {
    const std::string_view key = extensions[i].first;
    if (i == 0 || key != extensions[i - 1].first)
      ++samples;
    else if (extensions[i] == extensions[i - 1] && std::exchange(lastMerged, key) != key)
      merged.add(key);
  }
  if (merged.count != 0)
    return warningAbout(merged, "dotted_names", "--key-end",
                        "the sample {} has several files with one extension, since a key ends at "
                        "the first dot of a name; use --key-end last-dot if they are different "
                        "samples, or else --key-end first-dot");
  for (const SourceFile& file : files) {
    const auto found = dottedTypes.find(lowerCase(splitName(file.name).type));
    if (found != dottedTypes.end() && 2 * found->second < samples) rare.add(file.name);
  }
  return warningAbout(
      rare, "dotted_names", "--key-end",
      "{} gets an unusual type, since a key ends at the first dot of a name; use "
      "--key-end last-dot if the type is the extension, or else --key-end first-dot");
}

WarnedNames namesSkippedFor(const std::vector<Notice>& skipped, std::string_view reason) {
  WarnedNames names;
  for (const Notice& notice : skipped)
    if (notice.reason == reason) names.add(notice.name);
  return names;
}

SourceWarning linkedFoldersWarning(const std::vector<Notice>& skipped) {
  return warningAbout(namesSkippedFor(skipped, kLinkedDirectoryReason), "linked_dirs",
                      "--linked-dirs",
                      "{} is a link to a directory, whose files are not packed; use "
                      "--linked-dirs follow to pack them, or else --linked-dirs skip");
}

SourceWarning repeatedFoldersWarning(const std::vector<Notice>& skipped) {
  return warningAbout(namesSkippedFor(skipped, kRepeatedDirectoryReason), "repeated_dirs", "",
                      "{} gives no samples, since the directory is packed under another name; "
                      "remove the link that leads to it, or replace the link with a copy");
}

SourceWarning brokenLinksWarning(const std::vector<Notice>& skipped) {
  return warningAbout(namesSkippedFor(skipped, kBrokenLinkReason), "broken_links", "",
                      "{} gives no samples, since its link cannot be followed; repair or remove "
                      "the link");
}

SourceWarning hiddenFoldersWarning(const std::vector<SourceFile>& files,
                                   const SourceOptions& options) {
  WarnedNames folders;
  std::string_view last;
  for (const SourceFile& file : files) {
    const std::string_view name = file.name;
    const size_t begin = name.starts_with('.') ? 0 : name.find("/.");
    const size_t end = begin == std::string_view::npos ? begin : name.find('/', begin + 1);
    if (end == std::string_view::npos) continue;
    if ((options.takesRows == true ? jsonlName(file, options.jsonlSuffixes) : splitName(name).type)
            .empty())
      continue;
    if (const auto folder = name.substr(0, end); std::exchange(last, folder) != folder)
      folders.add(folder);
  }
  return warningAbout(folders, "hidden_dirs", "--hidden-dirs",
                      "{} is a hidden directory, whose files become samples; use "
                      "--hidden-dirs skip to leave them out, or else --hidden-dirs keep");
}

enum class CorpusFormat : uint8_t { kNone, kJsonl, kJson, kContainer };

CorpusFormat corpusFormatOf(std::string_view name) {
  constexpr auto kContainers =
      std::to_array<std::string_view>({".arrow", ".parquet", ".tar", ".tfrecord", ".tgz"});
  const std::string lowerName = lowerCase(name.substr(name.rfind('/') + 1));
  const std::string_view plain = withoutCompressedSuffix(lowerName);
  const auto has = [&](std::string_view suffix) { return plain.ends_with(suffix); };
  if (plain.starts_with('.')) return CorpusFormat::kNone;
  if (has(".jsonl") || has(".ndjson")) return CorpusFormat::kJsonl;
  if (has(".json")) return CorpusFormat::kJson;
  return std::ranges::any_of(kContainers, has) ? CorpusFormat::kContainer : CorpusFormat::kNone;
}

// The files of that format, except parts of ordinary samples, such as 1.json beside 1.jpg.
std::vector<const SourceFile*> loneCorpusFiles(const std::vector<SourceFile>& files,
                                               CorpusFormat format) {
  std::vector<const SourceFile*> lone;
  for (auto file = files.begin(); file != files.end();) {
    const std::string_view key = splitName(file->name).key;
    const size_t before = lone.size();
    bool hasPartner = false;
    for (; file != files.end() && splitName(file->name).key == key; ++file) {
      const CorpusFormat found = corpusFormatOf(file->name);
      if (found == format) lone.push_back(&*file);
      hasPartner |= found == CorpusFormat::kNone;
    }
    if (hasPartner) lone.resize(before);
  }
  return lone;
}

SourceWarning wholeJsonlWarning(const std::vector<SourceFile>& files, const RowProbe& hasRows) {
  constexpr size_t kProbesMax = 16;
  constexpr uint64_t kSampleBytesMax = 1 << 20;  // a larger .json file is taken for a corpus
  WarnedNames names;
  for (const SourceFile& file : files)
    if (corpusFormatOf(file.name) == CorpusFormat::kJsonl) names.add(file.name);
  auto unsure = loneCorpusFiles(files, CorpusFormat::kJson);
  std::ranges::sort(unsure, {}, [](const SourceFile* file) {
    return std::pair(UINT64_MAX - file->sizeBytes, file);
  });
  size_t probes = 0;
  for (const SourceFile* file : unsure)
    if (file->sizeBytes > kSampleBytesMax ||
        (!file->isReleased && probes++ < kProbesMax && hasRows(*file)))
      names.add(file->name);
  return warningAbout(names, "jsonl_files", "--jsonl",
                      "{} is packed as a whole file; use --jsonl rows to make each row a sample, "
                      "or else --jsonl files");
}

SourceWarning wholeContainerWarning(const std::vector<SourceFile>& files) {
  WarnedNames names;
  for (const SourceFile* file : loneCorpusFiles(files, CorpusFormat::kContainer))
    names.add(file->name);
  return warningAbout(names, "corpus_files", "--jsonl",
                      "{} is packed as a whole file, though it may have many samples; see "
                      "ParquetDataset, TarDataset and ShardWriter, or else use --jsonl files");
}

SourceWarning unreadRowsWarning(const std::vector<SourceFile>& files,
                                const SourceOptions& options) {
  WarnedNames names;
  for (const SourceFile& file : files) {
    // Programs keep their own JSON files under hidden names, such as .tfs-index/corpus.json.
    if (file.name.starts_with('.') || file.name.find("/.") != std::string::npos) continue;
    if (jsonlName(file, options.jsonlSuffixes).empty() &&
        corpusFormatOf(file.name) != CorpusFormat::kNone)
      names.add(file.name);
  }
  return warningAbout(names, "unread_rows", "--jsonl",
                      "{} gives no samples, since --jsonl rows reads only .jsonl, and .jsonl or "
                      ".json with .gz or .zst; add --suffix if it has JSON Lines, convert it, or "
                      "select the other files with a pattern");
}

// Looks for files such as labels/1.txt whose sample is in images/.
SourceWarning unpairedWarning(const std::vector<SourceFile>& files) {
  for (const std::string_view folder : {"labels", "masks", "annotations", "captions"}) {
    WarnedNames names;
    for (const SourceFile& file : files) {
      const size_t position = findFolder(file.name, folder);
      if (position == std::string::npos) continue;
      const SampleName name = splitName(file.name);
      if (name.type.empty()) continue;
      const std::string image =
          std::string(name.key).replace(position, folder.size(), "images") + ".";
      const auto found = std::ranges::lower_bound(files, image, {}, &SourceFile::name);
      if (found != files.end() && found->name.starts_with(image)) names.add(file.name);
    }
    if (names.count != 0)
      return warningAbout(names, "unpaired_dirs", "--pair",
                          fmt::format("{{}} and its image are separate samples; use --pair "
                                      "images,{} to join them, or else --pair none",
                                      folder));
  }
  return {};
}

}  // namespace

std::vector<SourceWarning> findWarnings(const SourceTree& tree, const SourceOptions& options,
                                        const RowProbe& hasRows) {
  std::vector<SourceWarning> warnings;
  const bool takesRows = options.takesRows == true;
  if (!options.takesRows.has_value()) {
    warnings.push_back(wholeJsonlWarning(tree.files, hasRows));
    warnings.push_back(wholeContainerWarning(tree.files));
  }
  if (takesRows) warnings.push_back(unreadRowsWarning(tree.files, options));
  if (!takesRows && !options.keyEndsAtLastDot.has_value())
    warnings.push_back(dotsWarning(tree.files));
  if (!options.followsLinks.has_value()) warnings.push_back(linkedFoldersWarning(tree.skipped));
  warnings.push_back(repeatedFoldersWarning(tree.skipped));
  warnings.push_back(brokenLinksWarning(tree.skipped));
  if (!options.skipsHidden.has_value())
    warnings.push_back(hiddenFoldersWarning(tree.files, options));
  if (!takesRows && !options.pairedFolders.has_value())
    warnings.push_back(unpairedWarning(tree.files));
  std::erase_if(warnings, [](const SourceWarning& warning) { return warning.count == 0; });
  return warnings;
}

SourceWarning incompleteWarning(const std::vector<Notice>& incomplete) {
  WarnedNames keys;
  for (const Notice& notice : incomplete) keys.add(notice.name);
  return warningAbout(keys, "incomplete_samples", "--incomplete",
                      "the sample {} lacks a part; use --incomplete aside to leave such samples "
                      "out, --parts to say what a sample needs, or else --incomplete keep");
}

}  // namespace trainfs::tfs::pack
