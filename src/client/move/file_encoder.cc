#include "client/move/file_encoder.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "client/move/fragment_check.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::client {

FileEncoder::FileEncoder(FileCopy::Parts parts, InodeId inode, const Layout& target)
    : parts_(std::move(parts)),
      inode_(inode),
      plan_(inode, target),
      coder_(parity::Coder::encoder(target.code)),
      targetIo_(ioFor(plan_.target())),
      written_(plan_.fragments()),
      computed_(plan_.fragments()) {}

FileEncoder::~FileEncoder() {
  if (!hasFailed_) return;
  *unwanted_ = true;
  parts_.data.withdraw();
}

Status FileEncoder::encode(const Layout& source) {
  hasFailed_ = true;
  for (Buffer& buffer : buffers_)
    buffer = std::make_shared<Buffer::element_type>(plan_.code().fragments() * kParityUnitBytes);
  EncodingSource rows(ioFor(source), source, plan_);
  Status status =
      rows.forEachWindow([&](const RowWindow& window) { return encodeWindow(rows, window); });
  buffers_ = {};
  if (status) status = writeEnds();
  if (status) status = seal();
  hasFailed_ = !status;
  return status;
}

Status FileEncoder::verify(const Layout& source) {
  hasFailed_ = true;
  FragmentCheck check(targetIo_, plan_);
  const auto judge = [&](Status checked) -> Status {
    if (checked) return checked;
    return blameGroup(checked.error(), check.difference().empty()
                                           ? "a new fragment could not be read back"
                                           : check.difference());
  };
  Status status = judge(check.checkLengths());
  if (status) {
    const EncodingSource rows(ioFor(source), source, plan_);
    status = rows.forEachWindow(
        [&](const RowWindow& window) { return judge(check.checkWindow(window)); });
  }
  if (status) status = judge(check.checkDigests(computed_));
  hasFailed_ = !status;
  return status;
}

StripeList FileEncoder::existing() const {
  const auto component = static_cast<uint8_t>(plan_.target().components.size() - 1);
  StripeList stripes;
  for (uint32_t stripe = 0; stripe < plan_.stripes(); ++stripe)
    stripes.emplace_back(component, stripe);
  return stripes;
}

MoveIo FileEncoder::ioFor(const Layout& layout) const {
  const auto check = [this, &layout] {
    if (hasDownChain(parts_.data, inode_, layout)) return EHOSTDOWN;
    return parts_.pace(0, false) ? 0 : EINTR;
  };
  return {.data = parts_.data, .inode = inode_, .check = check, .unwanted = unwanted_};
}

// Both buffers are free before and after.
Status FileEncoder::encodeWindow(EncodingSource& source, const RowWindow& window) {
  std::vector<uint64_t> rows;
  for (uint64_t row = window.firstRow; row < window.endRow(); ++row)
    if (!hasNoData(window.ofRow(row))) rows.push_back(row);
  Status status = startRead(source, window, rows.at(0));
  for (size_t i = 0; status && i < rows.size(); ++i) {
    status = source.finishRead();
    if (status) status = finishWrite();
    std::swap(buffers_[0], buffers_[1]);
    if (status && i + 1 < rows.size()) status = startRead(source, window, rows[i + 1]);
    if (status) status = writeRow(window, rows[i], buffers_[1]);
  }
  return status ? writeTables(window) : status;
}

Status FileEncoder::startRead(EncodingSource& source, const RowWindow& window, uint64_t row) {
  const uint64_t rowBytes = plan_.rangeOf(row, 1).lengthBytes;
  uint64_t bytes = 0;
  for (const BlockRun run : runsWithData(window.ofRow(row)))
    bytes += std::min(run.lengthBytes, rowBytes - run.offsetBytes);
  if (!parts_.pace(bytes, false)) return Errno(EINTR);
  source.startRead(window, row, buffers_[0]);
  bytesCopied_ += bytes;
  return Done{};
}

// The checksums are taken after the parity, so that they vouch for the memory that it came from.
Status FileEncoder::writeRow(const RowWindow& window, uint64_t row, const Buffer& buffer) {
  const ParityCode code = plan_.code();
  std::array<std::byte*, kFragmentsMax> units{};
  std::array<const std::byte*, kFragmentsMax> data{};
  for (uint32_t i = 0; i < code.fragments(); ++i)
    data.at(i) = units.at(i) = buffer->data() + (i * kParityUnitBytes);
  coder_.run(std::span(data).first(code.data), std::span(units).subspan(code.data, code.parity),
             kParityUnitBytes);

  const uint64_t firstBlock = plan_.firstBlockOf(row);
  Writes writes;
  for (uint32_t fragment = 0; fragment < code.fragments(); ++fragment) {
    const std::span<const std::byte> unit(data.at(fragment), kParityUnitBytes);
    std::array<uint64_t, kBlocksPerUnit> checksums{};
    for (size_t block = 0; block < checksums.size(); ++block)
      checksums.at(block) = parity::contentChecksum(&unit[block * kBlockBytes]);
    if (fragment < code.data &&
        !std::ranges::equal(checksums,
                            window.ofRow(row).subspan(fragment * kBlocksPerUnit, kBlocksPerUnit)))
      return Errno(kSourceDiffers);
    const size_t number = plan_.numberOf(plan_.stripeOf(row), fragment);
    computed_.at(number).add(firstBlock, checksums);
    for (const BlockRun run : runsWithData(checksums))
      add(writes, number, (firstBlock * kBlockBytes) + run.offsetBytes,
          unit.subspan(run.offsetBytes, run.lengthBytes));
  }
  startWrite(std::move(writes), buffer);
  return Done{};
}

// writeRow() has found the window's checksums to be those of the data.
Status FileEncoder::writeTables(const RowWindow& window) {
  if (auto finished = finishWrite(); !finished) return finished;
  const auto parts = std::make_shared<std::vector<TablePart>>(plan_.tablesOf(window));
  Writes writes;
  for (const TablePart& part : *parts) {
    const uint64_t offset = plan_.shapeOf(part.stripe).tableOffset(part.firstBlock);
    for (uint32_t fragment = plan_.code().data; fragment < plan_.code().fragments(); ++fragment)
      add(writes, plan_.numberOf(part.stripe, fragment), offset,
          std::as_bytes(std::span(part.table)));
  }
  startWrite(std::move(writes), parts);
  return Done{};
}

// A fragment that ends in a hole gets its length from a last byte.
Status FileEncoder::writeEnds() {
  static constexpr std::array<std::byte, 1> kZero{};
  for (size_t number = 0; number < plan_.fragments();) {
    if (auto finished = finishWrite(); !finished) return finished;
    Writes writes;
    for (; number < plan_.fragments() && writes.pieces.size() < kFragmentsAtOnce; ++number)
      if (const uint64_t length = plan_.lengthOf(number); written_[number].endBytes < length)
        add(writes, number, length - 1, kZero);
    startWrite(std::move(writes), nullptr);
  }
  return finishWrite();
}

Status FileEncoder::seal() {
  for (size_t first = 0; first < plan_.fragments(); first += kFragmentsAtOnce) {
    if (!parts_.pace(0, false)) return Errno(EINTR);
    const size_t count = std::min(kFragmentsAtOnce, plan_.fragments() - first);
    std::vector<ObjectRef> fragments;
    for (size_t i = 0; i < count; ++i) {
      const ObjectExtent extent = plan_.extentOf(first + i);
      fragments.push_back({.object = extent.object, .chain = extent.chain});
    }
    Pending<Verifiers> pending;
    parts_.data.sync(std::move(fragments), pending.completion());
    const auto verifiers = pending.wait(targetIo_.check);
    if (!verifiers) return blameGroup(verifiers.error(), "a parity group stopped being writable");
    for (size_t i = 0; i < count; ++i)
      if (verifiers->at(i) != written_[first + i].verifier) return lostWrites(first + i);
  }
  return Done{};
}

// A move must not take the space that the OST keeps for the writes of jobs.
void FileEncoder::add(Writes& writes, size_t number, uint64_t offsetBytes,
                      std::span<const std::byte> data) {
  writes.pieces.push_back({.extent = plan_.extentOf(number, offsetBytes, data.size()),
                           .data = data,
                           .keepReserve = true});
  writes.numbers.push_back(number);
  uint64_t& end = written_.at(number).endBytes;
  end = std::max<uint64_t>(end, offsetBytes + data.size());
}

void FileEncoder::startWrite(Writes writes, std::shared_ptr<void> memory) {
  if (writes.pieces.empty()) return;
  writing_ = std::move(writes.numbers);
  using Resources = std::pair<std::shared_ptr<void>, std::shared_ptr<void>>;
  parts_.data.write(
      std::move(writes.pieces),
      write_.completion(std::make_shared<Resources>(std::move(memory), parts_.changing)), unwanted_,
      parts_.evicted);
}

Status FileEncoder::finishWrite() {
  if (!write_.isPending()) return Done{};
  const auto verifiers = write_.wait(targetIo_.check);
  if (!verifiers)
    return blameGroup(verifiers.error(), "an OST of a parity group is down or has failed a write");
  for (size_t i = 0; i < writing_.size(); ++i) {
    const uint64_t verifier = verifiers->at(i);
    const uint64_t before = std::exchange(written_.at(writing_[i]).verifier, verifier);
    if (verifier == 0 || verifier == kVerifiersDiffer || (before != 0 && before != verifier))
      return lostWrites(writing_[i]);
  }
  return Done{};
}

Errno FileEncoder::blameGroup(Errno error, std::string problem) {
  if (error != Errno(EIO) && error != Errno(EHOSTDOWN)) return error;
  problem_ = std::move(problem);
  return Errno(EAGAIN);
}

Errno FileEncoder::lostWrites(size_t number) {
  return blameGroup(Errno(EIO), "an OST of parity group " +
                                    chainName(plan_.extentOf(number).chain) +
                                    " has restarted, and may have lost writes");
}

}  // namespace trainfs::client
