#include "mds/state/store/page_sums.h"

#include <fcntl.h>
#include <sys/uio.h>
#include <unistd.h>
#include <xxhash.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "base/file_extents.h"
#include "mds/base/durable_files.h"
#include "mds/state/store/store.h"
#include "trainfs/base/codec.h"
#include "trainfs/base/logging.h"
#include "trainfs/types.h"

namespace trainfs::mds {
namespace {

constexpr uint32_t kSumsMagic = 0x4d55'5354;  // "TSUM"
constexpr uint32_t kSumsVersion = 1;
constexpr size_t kSumsHeaderBytes = 48;
constexpr uint64_t kSumsOffset = 4096, kSumsReserveStep = 64 * kKiB;
constexpr uint64_t kPageSumMask = (uint64_t{1} << 40) - 1;

[[noreturn]] void failWithErrno() {
  kj::throwFatalException(
      {kj::Exception::Type::FAILED, __FILE__, __LINE__, kj::str(std::strerror(errno))});
}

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

std::string encodePageSumsHeader(const PageSumsHeader& header) {
  Writer writer;
  writer.put(kSumsMagic).put(kSumsVersion);
  for (const CommitId& id : {header.checkpoint, header.next})
    writer.put(id.transaction).put(id.metaHash);
  const auto bytes = writer.take();
  return bytes + Writer().put(XXH3_64bits(bytes.data(), bytes.size())).take();
}

std::optional<PageSumsHeader> decodePageSumsHeader(std::string_view bytes) {
  Reader reader(bytes);
  reader.get<uint64_t>();  // the magic number and the version
  PageSumsHeader header;
  for (CommitId* id : {&header.checkpoint, &header.next})
    *id = {reader.get<uint64_t>(), reader.get<uint64_t>()};
  if (encodePageSumsHeader(header) != bytes) return std::nullopt;
  return header;
}

// A full disk must not stop the store. The header then falls behind the checkpoint, so the next
// start discards the file.
void PageSums::changeOrGiveUp(const auto& change) {
  if (!isInUse_) return;
  try {
    change();
  } catch (const Corruption&) {
    throw;
  } catch (const kj::Exception& exception) {
    if (isInUse_.exchange(false))
      spdlog::error("cannot write {}, so no page is verified until the MDS restarts: {}", path_,
                    exception.getDescription().cStr());
  }
}

void PageSums::open(const std::string& directory, CommitId opened, bool isFromCheckpoint) {
  path_ = directory + "/data.sums";
  header_ = {opened, opened};
  isInUse_ = true;
  changeOrGiveUp([&] {
    file_ = Descriptor(::open(path_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
    if (!file_) failWithErrno();
    // An update of the atime can wait for the disk. Only the file's owner may turn it off.
    fcntl(*file_, F_SETFL, O_NOATIME);
    const auto bytes = readAt(*file_, 0, kSumsHeaderBytes, path_);
    const auto found = decodePageSumsHeader(bytes);
    REQUIRE_INTACT(
        !found || !isFromCheckpoint || found->checkpoint.transaction <= opened.transaction,
        "the checkpoint is corrupt: it is older than the store", directory + "/checkpoint");
    if (!found || (found->checkpoint != opened && found->next != opened)) {
      if (ftruncate(*file_, 0) != 0) failWithErrno();
      syncData(*file_, path_);
    }
    writeAt(*file_, 0, encodePageSumsHeader(header_), path_);
  });
}

PageSums::Verdict PageSums::check(uint64_t page, std::string_view content, bool mayWait) const {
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

void PageSums::record(uint64_t firstPage, std::string_view content, size_t pageBytes) {
  changeOrGiveUp([&] {
    Writer entries;
    for (uint64_t i = 0; i < content.size() / pageBytes; ++i)
      entries.put(sumEntryOfContent(firstPage + i, content.substr(i * pageBytes, pageBytes)));
    writeAt(*file_, offsetOfSum(firstPage), entries.take(), path_);
  });
}

void PageSums::reserve(uint64_t pages) {
  if (!isInUse_ || offsetOfSum(pages) <= reservedBytes_) return;
  const uint64_t end = offsetOfSum(pages) + kSumsReserveStep;
  if (preallocate(*file_, reservedBytes_, end) != ENOSPC) reservedBytes_ = end;
}

void PageSums::prepareCheckpoint(CommitId next) {
  header_.next = next;
  changeOrGiveUp([&] {
    // The header must not name a state whose checksums a failed flush has lost.
    syncData(*file_, path_);
    writeAt(*file_, 0, encodePageSumsHeader(header_), path_);
    syncData(*file_, path_);
  });
}

void PageSums::finishCheckpoint() {
  header_.checkpoint = header_.next;
  changeOrGiveUp([&] { writeAt(*file_, 0, encodePageSumsHeader(header_), path_); });
}

}  // namespace trainfs::mds
