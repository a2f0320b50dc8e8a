// Fetches what `tfs find` seldom needs of a file. One object serves one visit.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "tfs/find/find_tests.h"
#include "tree/tree_walk.h"

namespace trainfs::tfs {

class FileDetails {
 public:
  // `complain` is called with an errno and its explanation when a value cannot be read.
  FileDetails(const Visit& visit, std::function<void(int, const std::string&)> complain)
      : visit_(visit), complain_(std::move(complain)) {}

  // The candidate must not outlive this object.
  void attachTo(Candidate& candidate);

 private:
  std::optional<timespec> birthTime() const;
  const fsxattr* flags();
  std::vector<uint16_t> mdts();
  std::optional<std::vector<std::string>> xattrNames() const;
  std::optional<std::string> xattr(const std::string& name) const;
  std::optional<bool> failsToRead(const std::vector<uint64_t>& offsets) const;
  int readAt(const std::vector<uint64_t>& offsets) const;
  void fail(int code) const;

  const Visit& visit_;
  std::function<void(int, const std::string&)> complain_;
  bool hasAskedFlags_ = false;
  std::optional<fsxattr> flags_;
  std::optional<std::vector<uint16_t>> mdts_;
};

}  // namespace trainfs::tfs
