#include "lmdb/page_checksums.h"

#include <fcntl.h>
#include <sys/uio.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/file_extents.h"
#include "lmdb/page_errors.h"
#include "trainfs/base/codec.h"
#include "trainfs/base/logging.h"
#include "trainfs/types.h"

namespace trainfs {
namespace {

constexpr uint32_t kSumsMagic = 0x4d55'5354;  // "TSUM"
constexpr uint32_t kSumsVersion = 1;
constexpr size_t kSumsHeaderBytes = 48;
constexpr uint64_t kSumsOffset = 4096, kSumsReserveStep = 64 * kKiB;
constexpr uint64_t kPageSumMask = (uint64_t{1} << 40) - 1;

uint64_t offsetOfSum(uint64_t page) {
  return kSumsOffset + page * sizeof(uint64_t);
}

// The upper bits check the entry itself, so that a damaged entry does not condemn a good page.
uint64_t sumEntry(uint64_t page, uint64_t sum) {
  const std::array<uint64_t, 2> checked{page, sum & kPageSumMask};
  const uint64_t check = XXH3_64bits(checked.data(), sizeof checked) | uint64_t{1} << 63;
  return (check & ~kPageSumMask) | checked[1];
}

uint64_t sumEntryOfContent(uint64_t page, std::string_view content) {
  return sumEntry(page, XXH3_64bits(content.data(), content.size()));
}

}  // namespace

std::string encodePageChecksumsHeader(const PageChecksumsHeader& header) {
  Writer writer;
  writer.put(kSumsMagic).put(kSumsVersion);
  for (const CommitId& id : {header.checkpoint, header.next})
    writer.put(id.transaction).put(id.hash);
  const auto bytes = writer.take();
  return bytes + Writer().put(XXH3_64bits(bytes.data(), bytes.size())).take();
}

std::optional<PageChecksumsHeader> decodePageChecksumsHeader(std::string_view bytes) {
  Reader reader(bytes);
  reader.get<uint64_t>();  // the magic number and the version
  PageChecksumsHeader header;
  for (CommitId* id : {&header.checkpoint, &header.next})
    *id = {reader.get<uint64_t>(), reader.get<uint64_t>()};
  if (encodePageChecksumsHeader(header) != bytes) return std::nullopt;
  return header;
}

void forEachRunOfPages(std::vector<uint64_t> pages,
                       const std::function<void(uint64_t, uint64_t)>& visit) {
  std::ranges::sort(pages);
  for (size_t begin = 0, end = 0; begin < pages.size(); begin = end) {
    while (end < pages.size() && pages[end] - pages[begin] == end - begin) ++end;
    visit(pages[begin], end - begin);
  }
}

// A full disk must not stop the store. The header then falls behind the checkpoint, so the next
// start discards the file.
void PageChecksums::giveUp() {
  if (isInUse_.exchange(false))
    spdlog::error("cannot write {}, so no page is verified until the server restarts: {}", path_,
                  std::strerror(errno));
}

void PageChecksums::write(uint64_t offset, std::string_view bytes) {
  while (isInUse_ && !bytes.empty()) {
    const ssize_t written = pwrite(*file_, bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) return giveUp();
    bytes.remove_prefix(written);
    offset += written;
  }
}

void PageChecksums::sync() {
  while (isInUse_ && fdatasync(*file_) != 0)
    if (errno != EINTR) giveUp();
}

std::optional<PageChecksumsHeader> PageChecksums::readHeader(const std::string& directory) {
  const Descriptor file(::open((directory + "/" + kFileName).c_str(), O_RDONLY | O_CLOEXEC));
  std::string bytes(kSumsHeaderBytes, '\0');
  if (!file || pread(*file, bytes.data(), bytes.size(), 0) < 0) return std::nullopt;
  return decodePageChecksumsHeader(bytes);
}

void PageChecksums::open(const std::string& directory, bool isCurrent) {
  path_ = directory + "/" + kFileName;
  isInUse_ = true;
  file_ = Descriptor(::open(path_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (!file_) return giveUp();
  // An update of the atime can wait for the disk. Only the file's owner may turn it off.
  fcntl(*file_, F_SETFL, O_NOATIME);
  if (isCurrent) return;
  if (ftruncate(*file_, 0) != 0) giveUp();
  sync();
}

PageChecksums::Verdict PageChecksums::check(uint64_t page, std::string_view content,
                                            bool mayWait) const {
  if (!isInUse_) return Verdict::kUnknown;
  uint64_t entry = 0;
  const iovec into{&entry, sizeof entry};
  const auto offset = static_cast<off_t>(offsetOfSum(page));
  ssize_t got = preadv2(*file_, &into, 1, offset, mayWait ? 0 : RWF_NOWAIT);
  if (got < 0 && errno == EAGAIN && !mayWait) throw NotInMemory();
  if (got < 0) got = preadv(*file_, &into, 1, offset);  // not every file system has RWF_NOWAIT
  if (got != sizeof entry || entry != sumEntry(page, entry)) return Verdict::kUnknown;
  return entry == sumEntryOfContent(page, content) ? Verdict::kIntact : Verdict::kWrong;
}

void PageChecksums::record(uint64_t firstPage, std::string_view content, size_t pageBytes) {
  if (!isInUse_) return;
  Writer entries;
  for (uint64_t i = 0; i < content.size() / pageBytes; ++i)
    entries.put(sumEntryOfContent(firstPage + i, content.substr(i * pageBytes, pageBytes)));
  write(offsetOfSum(firstPage), entries.take());
}

void PageChecksums::erase(std::vector<uint64_t> pages) {
  forEachRunOfPages(std::move(pages), [&](uint64_t first, uint64_t count) {
    write(offsetOfSum(first), std::string(count * sizeof(uint64_t), '\0'));
  });
}

void PageChecksums::reserve(uint64_t pages) {
  if (!isInUse_ || offsetOfSum(pages) <= reservedBytes_) return;
  const uint64_t end = offsetOfSum(pages) + kSumsReserveStep;
  if (preallocate(*file_, reservedBytes_, end) != ENOSPC) reservedBytes_ = end;
}

void PageChecksums::setHeader(const PageChecksumsHeader& header) {
  header_ = header;
  write(0, encodePageChecksumsHeader(header_));
}

// The header must not name a state whose checksums a failed flush has lost.
void PageChecksums::flush(const PageChecksumsHeader& header) {
  sync();
  setHeader(header);
  sync();
}

}  // namespace trainfs
