#include "pack/index_job.h"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "pack/codec.h"
#include "pack/corpus_scan.h"
#include "pack/jsonl_rows.h"
#include "pack/patterns.h"
#include "pack/released_files.h"
#include "pack/scan.h"
#include "pack/shard_reader.h"
#include "trainfs/base/values.h"
#include "tree/bucket_tasks.h"

namespace trainfs::tfs::pack {
namespace {

constexpr const char* kCorpusManifestName = "corpus.json";
constexpr const char* kCorpusLockName = "index.lock";
constexpr const char* kSelectedIndexName = ".tfs-index-files";
constexpr uint64_t kCorpusFormatVersion = 1;

struct CorpusFile {
  std::string name, path;
  IndexKind kind = IndexKind::kLines;
  uint64_t sizeBytes = 0;
  int64_t mtimeNanoseconds = 0;
  uint64_t samples = 0, fingerprint = 0;
  std::vector<std::string> warnings;

  const char* kindName() const { return kind == IndexKind::kLines ? "jsonl" : "tar"; }
  std::string indexName() const { return hexText(fingerprint).append(kBinaryIndexSuffix); }
  std::string header() const { return binaryHeader(kind, samples, fingerprint); }
};

// The files that get one manifest.
struct CorpusGroup {
  std::string root, directory;  // of the files' names, and of their index
  std::vector<CorpusFile> files;
  bool keepsOthers = false;  // the files that earlier commands have selected stay in the index
  bool mayBeEmpty = false;
};

bool indexFileEquals(const std::string& path, std::string_view content) {
  const File file(path, O_RDONLY);
  return file.size() == content.size() && file.read(0, content.size()) == content;
}

std::string readCorpusDocument(const std::string& path) {
  const File file(path, O_RDONLY);
  return file.read(0, std::min<uint64_t>(file.size(), kIndexBytesMax));
}

// Other formats have a file named index.json too.
bool isPackedDataset(const std::string& directory) {
  const std::string manifest = directory + "/" + kManifestName;
  return isPresent(directory + "/" + kUnfinishedName) ||
         (isPresent(manifest) &&
          readCorpusDocument(manifest).find("\"extras\"") != std::string::npos);
}

File lockIndexDirectory(const std::string& directory) {
  try {
    makeDirectories(directory);
    File lock(directory + "/" + kCorpusLockName, O_WRONLY | O_CREAT);
    // A mount without locks has no protection from a second command.
    if (flock(lock.descriptor(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
      throw Failure(EBUSY, directory + ": another tfs index is writing it");
    return lock;
  } catch (const Failure& failure) {
    if (failure.code != EROFS && failure.code != EACCES && failure.code != EPERM) throw;
    throw Failure(failure.code, failure.message + "; choose another place with --output");
  }
}

IndexTotals indexPackedShards(const IndexJob& job, const std::string& source, Workers& workers) {
  const auto shards = readManifest(source).shards;
  IndexTotals totals{.files = shards.size(), .directory = job.output.empty() ? source : job.output};
  const File lock = lockIndexDirectory(totals.directory);
  announceDownload(source, shards, false, workers);
  std::atomic<uint64_t> unchanged{0};
  workers.run("indexing shards", shards.size(), 0, [&](size_t number) {
    const ListedShard& shard = shards[number];
    const std::string content = encodeBinaryIndex(ShardReader(source, shard).index());
    if (!content.starts_with(binaryHeader(IndexKind::kMembers, shard.samples, shard.fingerprint)))
      throw Failure(EBADMSG, shard.index + ": index.json has another number of samples");
    const std::string name = binaryIndexName(shard), path = totals.directory + "/" + name;
    if (isPresent(path) && indexFileEquals(path, content))
      ++unchanged;
    else
      publishFile(totals.directory, name, content);
  });
  if (workers.code() != 0) throw Failure(workers.code(), "some shards have no new index");
  for (const ListedShard& shard : shards) totals.samples += shard.samples;
  totals.unchangedFiles = unchanged;
  return totals;
}

CorpusFile describeCorpusFile(const std::string& path, const std::string& name) {
  struct stat status{};
  if (stat(path.c_str(), &status) != 0) failOn(path);
  if (!S_ISREG(status.st_mode)) throw Failure(EINVAL, path + ": it is not a regular file");
  return {.name = name,
          .path = path,
          .kind = lowerCase(name).ends_with(".tar") ? IndexKind::kMembers : IndexKind::kLines,
          .sizeBytes = static_cast<uint64_t>(status.st_size),
          .mtimeNanoseconds = nanosecondsOf(status.st_mtim)};
}

bool hasCorpusSuffix(const IndexJob& job, std::string_view lowerName) {
  return lowerName.ends_with(".tar") ||
         std::ranges::any_of(job.jsonlSuffixes,
                             [&](const std::string& each) { return lowerName.ends_with(each); });
}

bool isCompressedCorpus(const IndexJob& job, std::string_view lowerName) {
  const auto plain = withoutCompressedSuffix(lowerName);
  if (plain == lowerName) return lowerName.ends_with(".tgz");
  return plain.ends_with(".json") || hasCorpusSuffix(job, plain);
}

constexpr const char* kCompressedCorpusAdvice =
    "it is compressed, which allows no random access; decompress it, or see tfs pack";

// The Python package lists by the same rules, to notice new files.
std::vector<CorpusFile> listCorpus(const IndexJob& job, const std::string& source,
                                   IndexTotals& totals) {
  std::vector<CorpusFile> files;
  std::vector<std::string> unread;
  for (std::filesystem::recursive_directory_iterator entry(source), end; entry != end; ++entry) {
    const std::string path = entry->path(), name = lowerCase(entry->path().filename().string());
    std::error_code brokenLink;
    if (name.starts_with('.') || (!job.output.empty() && entry->is_directory(brokenLink) &&
                                  std::filesystem::equivalent(path, job.output, brokenLink))) {
      entry.disable_recursion_pending();
    } else if (entry->is_directory(brokenLink)) {
      if (entry->is_symlink())
        totals.warnings.push_back(path + ": skipped: it is a link to a directory");
    } else if (hasCorpusSuffix(job, name)) {
      files.push_back(describeCorpusFile(path, entry->path().lexically_relative(source)));
    } else if (isCompressedCorpus(job, name)) {
      totals.warnings.push_back(path + ": skipped: " + kCompressedCorpusAdvice);
    } else if (name.find(".json") != std::string::npos || name.ends_with(".parquet")) {
      unread.push_back(path);
    }
  }
  std::ranges::sort(totals.warnings);
  if (files.empty()) {
    throw Failure(ENODATA, source + ": it has no .jsonl, .ndjson or .tar file; " +
                               (totals.warnings.empty() ? "see --suffix" : totals.warnings[0]));
  }
  // Beside tar files alone, such files are statistics and metadata.
  if (!unread.empty() && std::ranges::count(files, IndexKind::kLines, &CorpusFile::kind) != 0)
    totals.warnings.push_back(
        fmt::format("{}: skipped for its suffix ({} such files); add --suffix if it has JSON Lines",
                    std::ranges::min(unread), unread.size()));
  return files;
}

CorpusFile describeSelectedFile(const IndexJob& job, const std::string& path) {
  const std::string name = std::filesystem::path(path).filename();
  if (isCompressedCorpus(job, lowerCase(name)))
    throw Failure(EINVAL, path + ": " + kCompressedCorpusAdvice);
  return describeCorpusFile(path, name);
}

// Returns the rows by name. Without a usable manifest, all files are indexed again.
std::map<std::string, nlohmann::json> readIndexedFiles(const std::string& directory) {
  const std::string path = directory + "/" + kCorpusManifestName;
  std::map<std::string, nlohmann::json> rows;
  if (!isPresent(path)) return rows;
  try {
    const auto document = nlohmann::json::parse(readCorpusDocument(path));
    if (document.at("version") != kCorpusFormatVersion)
      throw Failure(EBADMSG, path + ": it has another format version; use a newer tfs");
    for (const auto& row : document.at("files")) rows[row.at("name").get<std::string>()] = row;
  } catch (const nlohmann::json::exception&) {
    rows.clear();
  }
  return rows;
}

bool takeEarlierIndex(const std::string& directory, const nlohmann::json& row, CorpusFile& file) {
  try {
    if (row.at("size") != file.sizeBytes || row.at("mtime") != file.mtimeNanoseconds) return false;
    file.samples = row.at("samples").get<uint64_t>();
    file.fingerprint = decodeHexText(row.at("fingerprint").get<std::string>());
    for (const auto& warning : row.value("warnings", nlohmann::json::array()))
      file.warnings.push_back(decodeNameText(warning.get<std::string>()));
    const File index(directory + "/" + file.indexName(), O_RDONLY);
    return index.read(0, kBinaryHeaderBytes) == file.header();
  } catch (const std::exception&) {
    return false;
  }
}

void writeCorpusIndex(const std::string& directory, size_t number, CorpusFile& file,
                      Workers& workers) {
  const File source(file.path, O_RDONLY);
  std::string buffer;
  uint64_t bufferOffset = 0;
  const auto read = [&](uint64_t offset, size_t length) {
    if (const uint64_t end = bufferOffset + buffer.size(); offset + length > end) {
      buffer = source.read(offset, std::min<uint64_t>(kPieceBytes, file.sizeBytes - offset));
      bufferOffset = offset;
      workers.advance(offset + buffer.size() - end);
    }
    return std::string_view(buffer).substr(offset - bufferOffset, length);
  };
  const File index(fmt::format("{}/{}{}{}", directory, kPartialPrefix, number, kBinaryIndexSuffix),
                   O_WRONLY | O_CREAT | O_TRUNC);
  index.write(std::string(kBinaryHeaderBytes, '\0'));
  Checksum checksum;
  const auto write = [&](std::string_view piece) {
    checksum.add(piece);
    index.write(piece);
  };
  try {
    const auto scan = file.kind == IndexKind::kLines ? scanJsonLines : scanTar;
    ScannedCorpus scanned = scan({file.sizeBytes, read}, write);
    file.samples = scanned.samples;
    file.warnings = std::move(scanned.warnings);
    if (scanned.isSingleArray) file.warnings.push_back(judgeSingleArray(file.name));
  } catch (const Failure& failure) {
    if (failure.code != EBADMSG && failure.code != EFBIG) throw;
    throw Failure(failure.code, file.path + ": " + failure.message);
  }
  const CorpusFile now = describeCorpusFile(file.path, file.name);
  if (now.sizeBytes != file.sizeBytes || now.mtimeNanoseconds != file.mtimeNanoseconds)
    throw Failure(EAGAIN, file.path + ": it has changed since the command began; run it again");
  file.fingerprint = checksum.value();
  if (lseek(index.descriptor(), 0, SEEK_SET) != 0) failOn(index.path());
  index.write(file.header());
  index.sync();
  renameFile(index.path(), directory + "/" + file.indexName());
}

std::string encodeCorpusManifest(const IndexJob& job, const CorpusGroup& group) {
  nlohmann::json rows = nlohmann::json::array(), suffixes = nlohmann::json::array();
  for (const std::string& suffix : job.jsonlSuffixes) suffixes.push_back(encodeName(suffix));
  for (const CorpusFile& file : group.files) {
    rows.push_back({{"name", encodeName(file.name)},
                    {"kind", file.kindName()},
                    {"size", file.sizeBytes},
                    {"mtime", file.mtimeNanoseconds},
                    {"samples", file.samples},
                    {"fingerprint", hexText(file.fingerprint)}});
    for (const auto& warning : file.warnings)
      rows.back()["warnings"].push_back(encodeName(warning));
  }
  const nlohmann::json document = {{"version", kCorpusFormatVersion},
                                   {"jsonl_suffixes", std::move(suffixes)},
                                   {"files", std::move(rows)}};
  std::string text = document.dump() + "\n";
  if (text.size() > kIndexBytesMax)
    throw Failure(EFBIG, group.root + ": it has too many files; index its folders one by one");
  return text;
}

// It removes only names that this command gives, since --output may name any directory.
void removeUnusedIndexes(const std::string& directory, const std::vector<CorpusFile>& files) {
  std::set<std::string> used;
  for (const CorpusFile& file : files) used.insert(file.indexName());
  for (const auto& entry : std::filesystem::directory_iterator(directory)) {
    const std::string name = entry.path().filename();
    const bool isOurs =
        name.ends_with(kBinaryIndexSuffix) &&
        (name.starts_with(kPartialPrefix) || name.find_first_not_of("0123456789abcdef") == 16);
    if (isOurs && !used.contains(name)) std::filesystem::remove(entry.path());
  }
}

// Of the files with one name, the first stays.
void sortCorpusFiles(std::vector<CorpusFile>& files) {
  std::map<std::string, CorpusFile> byName;
  for (const CorpusFile& file : files) byName.emplace(file.name, file);
  files.clear();
  for (auto& [name, file] : byName) files.push_back(std::move(file));
}

// A file that has changed or is gone leaves the index.
void keepEarlierFiles(const std::map<std::string, nlohmann::json>& earlier, CorpusGroup& group) {
  for (const auto& [encoded, row] : earlier) {
    const std::string name = decodeNameText(encoded), path = group.root + "/" + name;
    if (!std::filesystem::is_regular_file(path)) continue;
    CorpusFile file = describeCorpusFile(path, name);
    if (takeEarlierIndex(group.directory, row, file)) group.files.push_back(std::move(file));
  }
  sortCorpusFiles(group.files);
}

void indexCorpusFiles(const IndexJob& job, CorpusGroup& group, Workers& workers,
                      IndexTotals& totals) {
  std::vector<CorpusFile>& files = group.files;
  sortCorpusFiles(files);
  totals.directory = group.directory;
  const File lock = lockIndexDirectory(totals.directory);
  const auto earlier = readIndexedFiles(totals.directory);
  std::vector<SourceFile> unread(files.size());  // without a name: the file is unchanged
  std::atomic<uint64_t> unchanged{0}, totalBytes{0};
  workers.run("looking for changed files", files.size(), 0, [&](size_t number) {
    CorpusFile& file = files[number];
    const auto row = job.rereadsAll ? earlier.end() : earlier.find(encodeName(file.name));
    if (row != earlier.end() && takeEarlierIndex(totals.directory, row->second, file)) {
      ++unchanged;
      return;
    }
    totalBytes += file.sizeBytes;
    unread[number] = {
        .name = file.path, .sizeBytes = file.sizeBytes, .isReleased = isReleasedFile(file.path)};
  });
  announceDownload("", unread, workers);
  RestoreAhead restores("", files.size(), [&](size_t number) { return &unread[number]; });
  workers.run("indexing files", files.size(), totalBytes, [&](size_t number) {
    if (unread[number].name.empty()) return;
    restores.reach(number);
    writeCorpusIndex(totals.directory, number, files[number], workers);
  });
  if (workers.code() != 0) throw Failure(workers.code(), "the index was not updated");
  for (const CorpusFile& file : files) {
    totals.samples += file.samples;
    for (const auto& warning : file.warnings) totals.warnings.push_back(file.path + ": " + warning);
  }
  if (totals.samples == 0 && !group.mayBeEmpty)
    throw Failure(ENODATA, group.root + ": it has no samples");
  totals.files += files.size();
  totals.unchangedFiles += unchanged;
  if (group.keepsOthers) keepEarlierFiles(earlier, group);
  publishFile(totals.directory, kCorpusManifestName, encodeCorpusManifest(job, group));
  removeUnusedIndexes(totals.directory, files);
}

IndexTotals indexOnePath(const IndexJob& job, const std::filesystem::path& source,
                         Workers& workers) {
  IndexTotals totals;
  CorpusGroup group{.root = source};
  if (std::filesystem::is_directory(source)) {
    if (isPackedDataset(source)) return indexPackedShards(job, source, workers);
    group.files = listCorpus(job, source, totals);
    group.directory = source / ".tfs-index";
  } else {
    group.files = {describeSelectedFile(job, source)};
    group.directory = source.parent_path() / ("." + group.files[0].name + ".tfs-index");
  }
  if (!job.output.empty()) group.directory = job.output;
  indexCorpusFiles(job, group, workers, totals);
  return totals;
}

IndexTotals indexIntoOutput(const IndexJob& job, const std::vector<std::string>& paths,
                            Workers& workers) {
  IndexTotals totals;
  CorpusGroup group{.root = commonDirectory(paths), .directory = job.output};
  for (const std::string& path : paths) {
    if (!std::filesystem::is_directory(path))
      group.files.push_back(describeSelectedFile(job, path));
    else if (isPackedDataset(path))
      throw Failure(EINVAL, path + ": packed shards need an --output of their own");
    else
      std::ranges::move(listCorpus(job, path, totals), std::back_inserter(group.files));
  }
  for (CorpusFile& file : group.files)
    file.name = std::filesystem::path(file.path).lexically_relative(group.root);
  indexCorpusFiles(job, group, workers, totals);
  return totals;
}

// Each directory gets its own index, and the selected files of one directory share one.
IndexTotals indexInPlace(const IndexJob& job, const std::vector<std::string>& paths,
                         Workers& workers) {
  IndexTotals totals{.directories = 0};
  std::map<std::filesystem::path, std::vector<CorpusFile>> selected;
  for (const std::string& path : paths) {
    if (!std::filesystem::is_directory(path)) {
      selected[std::filesystem::path(path).parent_path()].push_back(
          describeSelectedFile(job, path));
      continue;
    }
    const IndexTotals part = indexOnePath(job, path, workers);
    totals.files += part.files;
    totals.samples += part.samples;
    totals.unchangedFiles += part.unchangedFiles;
    std::ranges::copy(part.warnings, std::back_inserter(totals.warnings));
    ++totals.directories;
  }
  for (auto& [root, files] : selected) {
    CorpusGroup group{.root = root,
                      .directory = root / kSelectedIndexName,
                      .files = std::move(files),
                      .keepsOthers = true,
                      .mayBeEmpty = true};
    indexCorpusFiles(job, group, workers, totals);
    ++totals.directories;
  }
  if (totals.samples == 0) throw Failure(ENODATA, "the files have no samples");
  return totals;
}

}  // namespace

IndexTotals indexDataset(const IndexJob& job, const std::vector<std::string>& names,
                         Workers& workers) {
  try {
    const auto paths = names.size() == 1 && !isPathPattern(names[0]) ? names : expandPaths(names);
    if (paths.size() == 1) return indexOnePath(job, paths[0], workers);
    return (job.output.empty() ? indexInPlace : indexIntoOutput)(job, paths, workers);
  } catch (const std::filesystem::filesystem_error& error) {
    failOn(error.path1().empty() ? names[0] : error.path1().string(), error.code().value());
  }
}

void verifyBinaryIndex(const std::string& directory, const ListedShard& listed,
                       const ShardIndex& index) {
  const std::string path = directory + "/" + binaryIndexName(listed);
  if (isPresent(path) && !indexFileEquals(path, encodeBinaryIndex(index)))
    throw Failure(EBADMSG, path + ": it differs from " + listed.index + "; run tfs index");
}

}  // namespace trainfs::tfs::pack
