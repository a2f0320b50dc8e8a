// Gives the files of a source their names in the shards, which decide what the samples are. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "pack/plan.h"
#include "pack/scan.h"

namespace trainfs::tfs::pack {

enum class ClassFolder : uint8_t { kNone, kTop, kParent };

// An option without a value was not given: it counts as off, and may cause a warning.
struct SourceOptions {
  std::optional<bool> followsLinks, skipsHidden, keyEndsAtLastDot, takesRows;
  std::optional<std::vector<std::string>> pairedFolders;
  ClassFolder classes = ClassFolder::kNone;
  std::vector<std::string> jsonlSuffixes;  // besides the usual ones; in lower case

  ScanOptions scan() const { return {followsLinks == true, skipsHidden == true}; }
  // False: the shards have exactly the files of a plain scan, under their own names.
  bool changesFiles() const;
};

// "images,labels", or "none". Returns what is wrong, or an empty string.
std::string parsePairedFolders(std::string_view text, std::vector<std::string>& folders);

// Where the last directory called `folder` begins in `name`, or npos.
size_t findFolder(std::string_view name, std::string_view folder);

// Renames files, adds the class labels, and sorts by name. With `takesRows`, all but the JSONL
// files become extra files. Returns the classes in the order of their numbers; a folder is no class
// if `plan` sets all its samples aside. Throws Failure, also if different samples would become one.
std::vector<std::string> applyNaming(std::vector<SourceFile>& files, const SourceOptions& options,
                                     const PlanOptions& plan);

}  // namespace trainfs::tfs::pack
