// What an MDT stores of an OST's renewals, from kLevelOstCommits on. Pure. docs/formats/mdt.md.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace trainfs::mds {

// See OstStats in oss.capnp.
struct OstCommits {
  uint32_t index = 0;
  uint64_t start = 0;  // the other numbers count only within it
  uint64_t commits = 0, singleCopiesChangedAt = 0;
  friend bool operator==(const OstCommits&, const OstCommits&) = default;
};
void ostCommitsFields(auto& codec, auto& ost) {
  codec(ost.index, ost.start, ost.commits, ost.singleCopiesChangedAt);
}

std::string encodeOstCommits(const OstCommits& ost);
OstCommits decodeOstCommits(std::string_view bytes);  // throws kj::Exception

}  // namespace trainfs::mds
