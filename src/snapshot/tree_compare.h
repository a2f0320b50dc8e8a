// Compares two trees. The functions throw Failure.
#pragma once

#include <functional>
#include <string>

#include "admin/output/progress.h"
#include "snapshot/entries.h"

namespace trainfs::tfs {

enum class Difference : char { kAdded = '+', kRemoved = '-', kModified = 'M' };
using DifferenceReport = std::function<void(Difference, const std::string& path)>;

// Reports what `after` has changed. The times of directories do not count.
void compareTrees(const Folder& before, const Folder& after, const DifferenceReport& report);
bool treesDiffer(const Folder& before, const Folder& after);

// Compares two entries, but not what is below directories.
bool areEqual(const Folder& one, const std::string& name, const struct stat& first,
              const Folder& other, const std::string& otherName, const struct stat& second);

// Gets the directories of an entry in both trees, its name, and its path below the tops.
using VisitPair = std::function<void(const Folder& one, const Folder& other,
                                     const std::string& name, const std::string& path)>;
// Visits entries so that each difference is at or below one of them, in sorted runs of 100,000.
// `comparesTimes`: the mtime and the default layout of a directory count too.
void visitPossibleDifferences(const Folder& one, const Folder& other, bool comparesTimes,
                              Progress& progress, const VisitPair& visit);

}  // namespace trainfs::tfs
