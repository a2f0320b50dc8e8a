// The fragments of one 4+2 object in memory, as a FragmentSource. One thread: nothing completes
// before settle() or tick().
#pragma once

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <deque>
#include <functional>
#include <set>
#include <utility>
#include <vector>

#include "client/oss/parity/fragment_source.h"
#include "parity/coder.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::client {

class FakeFragments final : public FragmentSource {
 public:
  static constexpr ParityCode kCode{.data = 4, .parity = 2};
  struct Member {
    std::vector<std::byte> bytes;
    std::set<uint64_t> badBlocks;
    bool isSilent = false;
  };

  explicit FakeFragments(const std::vector<std::byte>& object)
      : shape(FragmentShape::ofObject(kCode, object.size())) {
    for (uint32_t i = 0; i < kCode.fragments(); ++i)
      members.at(i).bytes.resize(shape.lengthBytes(i));
    for (uint64_t offset = 0; offset < object.size(); offset += kParityUnitBytes) {
      const auto place = shape.placeOf(offset);
      std::memcpy(at(place.fragment, place.offsetBytes), &object[offset],
                  std::min<uint64_t>(kParityUnitBytes, object.size() - offset));
    }
    const std::array<const std::byte*, 4> data{at(0, 0), at(1, 0), at(2, 0), at(3, 0)};
    const std::array<std::byte*, 2> parity{at(4, 0), at(5, 0)};
    parity::Coder::encoder(kCode).run(data, parity, shape.bodyBytes());
    for (uint64_t block = 0; block < shape.blocks(); ++block) {
      for (uint32_t i = 0; i < kCode.data; ++i) {
        const uint64_t checksum = parity::contentChecksum(at(i, block * kBlockBytes));
        for (std::byte* fragment : parity)
          std::memcpy(fragment + shape.tableOffset(block) + (i * sizeof checksum), &checksum,
                      sizeof checksum);
      }
    }
  }

  // Completes all requests, but no timers with a delay.
  void settle() {
    while (!pending_.empty()) {
      const auto next = std::move(pending_.front());
      pending_.pop_front();
      next();
    }
  }
  void tick() {
    for (auto& timer : std::exchange(timers_, {})) pending_.push_back(std::move(timer));
    settle();
  }

  GroupState groupState(const ObjectRef&) override { return state; }

  void sendRead(const std::vector<ReadPiece>& pieces, FragmentAttempt, DataClient::Completion done,
                Unwanted) override {
    ++requests;
    pending_.emplace_back([this, pieces, done] {
      for (const ReadPiece& piece : pieces) {
        std::ranges::fill(piece.data, std::byte{0xee});
        if (const int error = check(piece.extent); error != 0) return done(Errno(error));
        std::memcpy(piece.data.data(),
                    at(*fragmentOf(piece.extent.object), piece.extent.objectOffsetBytes),
                    piece.data.size());
        fetchedBytes += piece.data.size();
        lastTarget = piece.data.data();
      }
      done(Done{});
    });
  }

  void sendChecksums(const std::vector<SearchPiece>& pieces, FragmentAttempt,
                     DataClient::ChecksumCompletion done, Unwanted) override {
    pending_.emplace_back([this, extent = pieces.at(0).extent, done] {
      const uint32_t fragment = *fragmentOf(extent.object);
      std::vector<std::vector<uint64_t>> found(1);
      for (uint64_t i = 0; i < extent.lengthBytes; i += kBlockBytes) {
        const uint64_t offset = extent.objectOffsetBytes + i;
        const bool exists = offset < members.at(fragment).bytes.size();
        found[0].push_back(exists ? parity::contentChecksum(at(fragment, offset))
                                  : kNoDataChecksum);
      }
      done(found);
    });
  }

  // The fragments have no holes.
  void sendSeek(const std::vector<SearchPiece>& pieces, Sought, FragmentAttempt,
                DataClient::SeekCompletion done) override {
    pending_.emplace_back([offset = pieces.at(0).extent.objectOffsetBytes, done] {
      done(std::vector<uint64_t>{offset});
    });
  }

  void sendStat(const std::vector<ObjectRef>& objects, bool, FragmentAttempt,
                DataClient::StatCompletion done) override {
    pending_.emplace_back([this, object = objects.at(0).object, done] {
      if (const int error = check({.object = object}); error != 0) return done(Errno(error));
      const uint64_t bytes = members.at(*fragmentOf(object)).bytes.size();
      done(std::vector<ObjectFigures>{
          {.exists = bytes != 0, .sizeBytes = bytes, .usedBytes = bytes}});
    });
  }

  void after(std::chrono::milliseconds delay, DataClient::Completion done,
             Unwanted unwanted) override {
    (delay.count() == 0 ? pending_ : timers_).emplace_back([done, unwanted] {
      done(mayHaveChanged(unwanted) ? Status(Errno(EINTR)) : Status(Done{}));
    });
  }

  const FragmentShape shape;
  std::array<Member, kCode.fragments()> members;
  GroupState state{};
  uint64_t requests = 0, fetchedBytes = 0;
  const std::byte* lastTarget = nullptr;

 private:
  std::byte* at(uint32_t fragment, uint64_t offsetBytes) {
    return &members.at(fragment).bytes.at(offsetBytes);
  }
  int check(const ObjectExtent& extent) const {
    const uint32_t fragment = *fragmentOf(extent.object);
    const Member& member = members.at(fragment);
    if (member.isSilent || state.at(fragment) >= FragmentState::kDown) return EHOSTDOWN;
    const uint64_t end = extent.objectOffsetBytes + extent.lengthBytes;
    const auto bad = member.badBlocks.lower_bound(extent.objectOffsetBytes / kBlockBytes);
    const bool isCorrupt = bad != member.badBlocks.end() && *bad * kBlockBytes < end;
    return isCorrupt || end > member.bytes.size() ? EIO : 0;
  }

  std::deque<std::function<void()>> pending_, timers_;
};

}  // namespace trainfs::client
