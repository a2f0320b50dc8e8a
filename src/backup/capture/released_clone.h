// restic must not read the clone of a released file, because that would download it. The manifest
// gets the origin, and restic an empty file with the same names and attributes. The functions throw
// Failure. Only the caller may be able to enter the directory.
#pragma once

#include <string>

#include "backup_formats/manifest.h"
#include "snapshot/entries.h"

namespace trainfs::tfs {

// Gives the entry the kind kReleased and the origin of the clone. False: the clone has just got
// data that the bucket may lack.
bool takeOriginOfClone(backup::ManifestEntry& entry, const Folder& in, const std::string& name);

// It can be repeated for each name of the clone.
void emptyReleasedClone(const backup::ManifestEntry& entry, const Folder& in,
                        const std::string& name);

}  // namespace trainfs::tfs
