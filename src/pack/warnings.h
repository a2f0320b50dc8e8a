// Finds what in a source is likely to give other samples than the user expects. Pure.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "pack/naming.h"

namespace trainfs::tfs::pack {

struct SourceWarning {
  std::string kind;     // stable, for scripts
  uint64_t count = 0;   // of files, folders or samples
  std::string example;  // the first of them
  std::string option;   // that handles it, or empty
  std::string message;
};

// Whether a file has JSON Lines. It is called for at most 16 small files.
using RowProbe = std::function<bool(const SourceFile&)>;

// `tree` has the names of the source. An option that was given prevents the warning about its
// default.
std::vector<SourceWarning> findWarnings(const SourceTree& tree, const SourceOptions& options,
                                        const RowProbe& hasRows);

SourceWarning incompleteWarning(const std::vector<Notice>& incomplete);

}  // namespace trainfs::tfs::pack
