#include "client/move/fragment_check.h"

#include <algorithm>
#include <cerrno>
#include <memory>
#include <utility>

#include "client/move/pending.h"
#include "client/oss/data_client.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/chain.h"

namespace trainfs::client {
namespace {

// The block of the part in which the most data fragments have data.
uint64_t fullestBlockOf(const TablePart& part, uint32_t dataFragments) {
  const auto holesIn = [&](uint64_t block) {
    return std::ranges::count(std::span(part.table).subspan(block * dataFragments, dataFragments),
                              kNoDataChecksum);
  };
  uint64_t best = 0;
  for (uint64_t block = 1; block < part.blocks; ++block)
    if (holesIn(block) < holesIn(best)) best = block;
  return best;
}

}  // namespace

FragmentCheck::FragmentCheck(MoveIo io, const EncodingPlan& plan)
    : io_(std::move(io)),
      plan_(plan),
      recovery_(plan.code()),
      stored_(plan.fragments()),
      nextSample_(plan.stripes()) {}

Status FragmentCheck::checkLengths() {
  std::vector<ObjectRef> fragments;
  for (size_t number = 0; number < plan_.fragments(); ++number) {
    const ObjectExtent extent = plan_.extentOf(number);
    fragments.push_back({.object = extent.object, .chain = extent.chain});
  }
  Pending<std::vector<ObjectFigures>> pending;
  io_.data.stat(std::move(fragments), pending.completion());
  const auto found = pending.wait(io_.check);
  if (!found) return found.error();
  for (size_t number = 0; number < plan_.fragments(); ++number)
    if (!found->at(number).exists || found->at(number).sizeBytes != plan_.lengthOf(number))
      return differs(number, "is missing or has the wrong length");
  return Done{};
}

Status FragmentCheck::checkWindow(const RowWindow& window) {
  const auto parts = plan_.tablesOf(window);
  if (auto checked = checkChecksums(parts); !checked) return checked;
  if (auto checked = checkTables(parts); !checked) return checked;
  for (const TablePart& part : parts) {
    if (part.firstBlock < nextSample_.at(part.stripe)) continue;
    nextSample_.at(part.stripe) = part.firstBlock + kBlocksPerSample;
    if (auto decoded = decodeSample(part); !decoded) return decoded;
  }
  return Done{};
}

Status FragmentCheck::checkDigests(std::span<const FragmentDigest> computed) {
  for (size_t number = 0; number < stored_.size(); ++number)
    if (stored_[number] != computed[number]) return differs(number, "differs from what was sent");
  return Done{};
}

Status FragmentCheck::checkChecksums(std::span<const TablePart> parts) {
  const ParityCode code = plan_.code();
  std::vector<SearchPiece> pieces;
  for (const TablePart& part : parts)
    for (uint32_t fragment = 0; fragment < code.fragments(); ++fragment)
      pieces.push_back(
          {.extent = plan_.extentOf(plan_.numberOf(part.stripe, fragment),
                                    part.firstBlock * kBlockBytes, part.blocks * kBlockBytes),
           .mustExist = true});
  Pending<std::vector<BlockChecksums>> pending;
  io_.data.checksums(std::move(pieces), pending.completion(), io_.unwanted);
  const auto replies = pending.wait(io_.check);
  if (!replies) return replies.error();
  size_t next = 0;
  for (const TablePart& part : parts) {
    for (uint32_t fragment = 0; fragment < code.fragments(); ++fragment) {
      const size_t number = plan_.numberOf(part.stripe, fragment);
      const BlockChecksums& reply = replies->at(next++);
      if (reply.size() != part.blocks) return Errno(EPROTO);
      stored_.at(number).add(part.firstBlock, reply);
      for (uint64_t block = 0; fragment < code.data && block < part.blocks; ++block)
        if (reply[block] != part.table[(block * code.data) + fragment])
          return differs(number, "differs from the file");
    }
  }
  return Done{};
}

Status FragmentCheck::checkTables(std::span<const TablePart> parts) {
  const ParityCode code = plan_.code();
  const auto tables = std::make_shared<std::vector<std::vector<uint64_t>>>();
  tables->reserve(parts.size() * code.parity);
  std::vector<ReadPiece> pieces;
  for (const TablePart& part : parts) {
    const uint64_t offset = plan_.shapeOf(part.stripe).tableOffset(part.firstBlock);
    for (uint32_t fragment = code.data; fragment < code.fragments(); ++fragment) {
      const auto into = std::as_writable_bytes(std::span(tables->emplace_back(part.table.size())));
      pieces.push_back(
          {.extent = plan_.extentOf(plan_.numberOf(part.stripe, fragment), offset, into.size()),
           .data = into,
           .mustExist = true});
    }
  }
  Pending<Done> pending;
  io_.data.read(std::move(pieces), pending.completion(tables), io_.unwanted);
  if (auto read = pending.wait(io_.check); !read) return read;
  size_t next = 0;
  for (const TablePart& part : parts)
    for (uint32_t fragment = code.data; fragment < code.fragments(); ++fragment)
      if (tables->at(next++) != part.table)
        return differs(plan_.numberOf(part.stripe, fragment), "has a wrong table");
  return Done{};
}

// Each parity fragment in turn replaces one data fragment.
Status FragmentCheck::decodeSample(const TablePart& part) {
  const ParityCode code = plan_.code();
  const uint64_t block = fullestBlockOf(part, code.data);
  const auto memory =
      std::make_shared<std::vector<std::byte>>((code.fragments() + 1) * kBlockBytes);
  const auto blockOf = [&](uint32_t index) {
    return std::span(*memory).subspan(index * kBlockBytes, kBlockBytes);
  };
  std::vector<ReadPiece> pieces;
  for (uint32_t fragment = 0; fragment < code.fragments(); ++fragment)
    pieces.push_back(
        {.extent = plan_.extentOf(plan_.numberOf(part.stripe, fragment),
                                  (part.firstBlock + block) * kBlockBytes, kBlockBytes),
         .data = blockOf(fragment),
         .mustExist = true});
  Pending<Done> pending;
  io_.data.read(std::move(pieces), pending.completion(memory), io_.unwanted);
  if (auto read = pending.wait(io_.check); !read) return read;

  const auto checksums = std::span(part.table).subspan(block * code.data, code.data);
  const auto decoded = blockOf(code.fragments());
  for (uint32_t used = code.data; used < code.fragments(); ++used) {
    const auto lost = static_cast<uint32_t>((part.firstBlock + block + used) % code.data);
    std::vector<const std::byte*> have(code.fragments());
    std::vector<std::byte*> wanted(code.fragments());
    for (uint32_t fragment = 0; fragment < code.data; ++fragment)
      if (fragment != lost) have[fragment] = blockOf(fragment).data();
    have[used] = blockOf(used).data();
    wanted[lost] = decoded.data();
    if (!recovery_.recover(have, checksums, wanted) || !std::ranges::equal(decoded, blockOf(lost)))
      return differs(plan_.numberOf(part.stripe, used), "does not decode to the file's data");
  }
  return Done{};
}

Errno FragmentCheck::differs(size_t number, const char* what) {
  difference_ = "fragment " + std::to_string(number % plan_.code().fragments()) +
                " on parity group " + chainName(plan_.extentOf(number).chain) + " " + what;
  return Errno(EIO);
}

}  // namespace trainfs::client
