#include "oss/store/index/index_file.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <system_error>

#include "base/map_size.h"
#include "lmdb/checked_commits.h"
#include "trainfs/base/codec.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {
namespace {

constexpr uint32_t kIndexPageBytesLeast = 4096;

uint32_t pageBytesOf(const LmdbMeta& meta) {
  return meta.tables[0].pad;
}

bool isMetaPageAt(const LmdbMeta& meta, uint64_t offset) {
  constexpr uint16_t kMetaPageFlag = 8;
  const uint32_t pageBytes = pageBytesOf(meta);
  return meta.magic == kLmdbMagic && meta.version == 1 && meta.flags == kMetaPageFlag &&
         std::has_single_bit(pageBytes) && pageBytes >= kIndexPageBytesLeast &&
         pageBytes <= kLmdbPageBytesMax && offset == meta.pageNumber * pageBytes;
}

// The file may be shorter than the meta page says.
LmdbTree treeInFile(std::string_view file, const LmdbMeta& meta, LmdbTable table,
                    CheckedPages& pages) {
  pages.useMap(&file.front());
  return {file, pageBytesOf(meta), meta.tables[static_cast<size_t>(table)].root,
          [&pages](uint64_t page) { return pages.verify(page, PageAccess::kFromDisk); }};
}

}  // namespace

// The keys are little-endian, so the tree cannot search for one.
CommitId idOfFreedPages(const LmdbTree& freeList, uint64_t transaction) {
  CommitId id{.transaction = transaction};
  const auto visit = [&](std::string_view key, std::string_view value) {
    if (Reader(key).get<uint64_t>() == transaction) id.hash = blockSum(value.data(), value.size());
    return id.hash == 0;
  };
  freeList.visitLast(visit);
  if (id.hash == 0) freeList.scan("", "", visit);
  return id;
}

IndexFile::IndexFile(const std::string& directory)
    : directory_(directory), header_(PageChecksums::readHeader(directory)) {
  map(directory + "/data.mdb");
  std::ranges::sort(metas_, std::greater(), &LmdbMeta::transaction);
  chooseCommit();
}

IndexFile::~IndexFile() {
  if (!file_.empty()) munmap(const_cast<char*>(file_.data()), file_.size());
}

void IndexFile::map(const std::string& path) {
  const auto require = [&](bool succeeded) {
    if (!succeeded) throw std::system_error(errno, std::generic_category(), path);
  };
  const Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file && errno == ENOENT) return;
  struct stat status = {};
  require(file && fstat(*file, &status) == 0);
  if (status.st_size == 0) return;
  // If the first page is damaged, the size of a page is unknown.
  for (uint32_t at = 0; at <= kLmdbPageBytesMax; at = std::max(2 * at, kIndexPageBytesLeast)) {
    LmdbMeta meta{};
    require(pread(*file, &meta, sizeof meta, at) >= 0);
    if (!isMetaPageAt(meta, at)) continue;
    metas_.push_back(meta);
    if (at != 0) break;
  }
  void* mapped = mmap(nullptr, status.st_size, PROT_READ, MAP_SHARED, *file, 0);
  if (mapped == MAP_FAILED && errno == ENOMEM)
    throw std::runtime_error("object index " + directory_ + ": " +
                             checkAddressSpace(directory_, status.st_size));
  require(mapped != MAP_FAILED);
  file_ = {static_cast<const char*>(mapped), static_cast<size_t>(status.st_size)};
}

// A crash, or a program without checksums, leaves the header behind the last commit. A corrupt
// transaction number looks the same, but then the free list has no record of that transaction.
bool IndexFile::isLaterCommit(const LmdbMeta& meta) {
  if (header_ && meta.transaction <= header_->next.transaction) return false;
  PageChecksums none;
  CheckedPages pages(pageBytesOf(meta), none);
  const LmdbTree freeList = treeInFile(file_, meta, LmdbTable::kFreeList, pages);
  try {
    if (meta.transaction > 1 && idOfFreedPages(freeList, meta.transaction).hash == 0) return false;
    hasCurrentChecksums_ =
        header_ && header_->checkpoint.hash != 0 &&
        idOfFreedPages(freeList, header_->checkpoint.transaction) == header_->checkpoint;
    return true;
  } catch (const CorruptPage&) {
    return false;
  }
}

void IndexFile::chooseCommit() {
  const auto isRecorded = [&](const LmdbMeta& meta) {
    return header_ && idOfMeta(contentOfMeta(meta)) == header_->next;
  };
  for (const LmdbMeta& meta : metas_) {
    hasCurrentChecksums_ = isRecorded(meta);
    if (!hasCurrentChecksums_ && !isLaterCommit(meta)) continue;
    chosen_ = meta;
    break;
  }
  const bool isPair = metas_.size() == 2 && pageBytesOf(metas_[0]) == pageBytesOf(metas_[1]) &&
                      metas_[1].transaction + 1 == std::max<uint64_t>(metas_[0].transaction, 1);
  if (isPair && chosen_ && chosen_->transaction == metas_[0].transaction) return;
  damage_ = file_.empty() ? "it is missing or empty" : "a meta page is corrupt or stale";
  // LMDB keeps the pages of the commit before the last.
  for (const LmdbMeta& meta : metas_) {
    if (chosen_ || !header_ || meta.transaction + 1 != header_->next.transaction) continue;
    chosen_ = meta;
    hasCurrentChecksums_ = true;
  }
}

uint64_t IndexFile::lastTransaction() const {
  return std::max(header_ ? header_->next.transaction : 0, chosen_ ? chosen_->transaction : 0);
}

void IndexFile::requireReadableDisk() const {
  alignas(kIndexPageBytesLeast) std::array<char, kIndexPageBytesLeast> page{};
  const Descriptor file(open((directory_ + "/data.mdb").c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC));
  if (file && pread(*file, page.data(), page.size(), 0) >= 0) return;
  if (errno != ENOENT && errno != EINVAL)
    throw std::system_error(errno, std::generic_category(), "the disk cannot be read");
}

void IndexFile::salvage(const LmdbTree::Salvage& report) {
  if (!chosen_) return report.lost({});
  PageChecksums checksums;
  if (hasCurrentChecksums_) checksums.open(directory_, true);
  CheckedPages pages(pageBytesOf(*chosen_), checksums);
  treeInFile(file_, *chosen_, LmdbTable::kRecords, pages).salvage(report);
}

}  // namespace trainfs::oss
