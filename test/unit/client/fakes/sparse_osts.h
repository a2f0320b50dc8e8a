// A data client that keeps sparse objects in memory, and completes each call before it returns.
// Fragments follow the rules of an OSS: a sync seals them.
#pragma once

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include "client/oss/data_client.h"
#include "parity/coder.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::client::test {

struct SparseObject {
  std::map<uint64_t, std::vector<std::byte>> blocks;
  uint64_t sizeBytes = 0;
  bool isSealed = false;

  void write(uint64_t offset, std::span<const std::byte> data) {
    sizeBytes = std::max<uint64_t>(sizeBytes, offset + data.size());
    while (!data.empty()) {
      auto& block = blocks.try_emplace(offset / kBlockBytes, kBlockBytes).first->second;
      const size_t bytes = std::min<size_t>(data.size(), kBlockBytes - (offset % kBlockBytes));
      std::ranges::copy(data.first(bytes), &block[offset % kBlockBytes]);
      data = data.subspan(bytes);
      offset += bytes;
    }
  }
  void read(uint64_t offset, std::span<std::byte> into) const {
    std::ranges::fill(into, std::byte{0});
    while (!into.empty()) {
      const size_t bytes = std::min<size_t>(into.size(), kBlockBytes - (offset % kBlockBytes));
      if (const auto block = blocks.find(offset / kBlockBytes); block != blocks.end())
        std::copy_n(&block->second[offset % kBlockBytes], bytes, into.begin());
      into = into.subspan(bytes);
      offset += bytes;
    }
  }
};

class SparseOsts final : public DataClient {
 public:
  std::map<ObjectId, SparseObject> objects;
  uint64_t verifier = 1;
  int syncError = 0;
  uint64_t checksumsSent = 0;
  std::function<void()> beforeRead = [] {}, beforeSync = [] {};

  void read(std::vector<ReadPiece> pieces, Completion done, Unwanted /*unwanted*/) override {
    beforeRead();
    for (const ReadPiece& piece : pieces) {
      const SparseObject& object = objects[piece.extent.object];
      const uint64_t offset = piece.extent.objectOffsetBytes;
      if (fragmentOf(piece.extent.object) &&
          (!object.isSealed || offset + piece.data.size() > object.sizeBytes))
        return done(Errno(EIO));
      object.read(offset, piece.data);
    }
    done(Done{});
  }
  void write(std::vector<WritePiece> pieces, ChangeCompletion done, Unwanted /*unwanted*/,
             Misplaced /*misplaced*/) override {
    for (const WritePiece& piece : pieces) {
      SparseObject& object = objects[piece.extent.object];
      if (object.isSealed || !piece.keepReserve) return done(Errno(EIO));
      object.write(piece.extent.objectOffsetBytes, piece.data);
    }
    done(Verifiers(pieces.size(), verifier));
  }
  void sync(std::vector<ObjectRef> refs, ChangeCompletion done) override {
    beforeSync();
    if (syncError != 0) return done(Errno(syncError));
    for (const ObjectRef& each : refs) objects.at(each.object).isSealed = true;
    done(Verifiers(refs.size(), verifier));
  }
  void checksums(std::vector<SearchPiece> pieces, ChecksumCompletion done,
                 Unwanted /*unwanted*/) override {
    std::vector<std::vector<uint64_t>> replies;
    for (const SearchPiece& piece : pieces) {
      const auto& blocks = objects[piece.extent.object].blocks;
      auto& reply = replies.emplace_back();
      for (uint64_t at = 0; at < piece.extent.lengthBytes; at += kBlockBytes) {
        const auto block = blocks.find((piece.extent.objectOffsetBytes + at) / kBlockBytes);
        reply.push_back(block == blocks.end() ? kNoDataChecksum
                                              : parity::contentChecksum(block->second.data()));
      }
      checksumsSent += reply.size();
    }
    done(std::move(replies));
  }
  void stat(std::vector<ObjectRef> refs, StatCompletion done) override {
    std::vector<ObjectFigures> found;
    for (const ObjectRef& each : refs) {
      const SparseObject& object = objects[each.object];
      found.push_back({.exists = object.isSealed, .sizeBytes = object.sizeBytes});
    }
    done(std::move(found));
  }
  // It finds only data.
  void seek(std::vector<SearchPiece> pieces, Sought /*sought*/, SeekCompletion done) override {
    std::vector<uint64_t> found;
    for (const SearchPiece& piece : pieces) {
      const auto& blocks = objects[piece.extent.object].blocks;
      const uint64_t offset = piece.extent.objectOffsetBytes;
      const auto next = blocks.lower_bound(offset / kBlockBytes);
      found.push_back(next == blocks.end() ? kFileBytesMax
                                           : std::max(offset, next->first * kBlockBytes));
    }
    done(std::move(found));
  }

  void punchUnless(Misplaced /*misplaced*/, std::vector<ObjectExtent> /*extents*/,
                   ChangeCompletion done) override {
    done(Errno(EROFS));
  }
  void fencePredecessor(std::vector<ObjectRef> /*objects*/, std::function<void()> done) override {
    done();
  }
  void setMap(ClusterMap /*map*/) override {}
  void setSession(SessionId /*session*/, uint32_t /*epoch*/) override {}
  void setRemoved(uint16_t /*mdt*/, std::vector<InodeId> /*inodes*/) override {}
  void onStaleSession(std::function<void()> /*callback*/) override {}
  size_t localOsts() const override { return 0; }
  bool isLocal(ChainId /*chain*/) const override { return false; }
  void withdraw() override {}
};

}  // namespace trainfs::client::test
