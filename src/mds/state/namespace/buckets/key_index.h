// What an MDT knows about the key of an S3 object, from kLevelSafeBuckets on: which files refer to
// it, and which of its versions were exported from here. Below that level nothing is stored.
// docs/formats/mdt.md has the records.
#pragma once

#include <cstdint>
#include <vector>

#include "mds/state/model/origin_record.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

void addFileOfKey(Txn& txn, InodeId file, const OriginRecord& record);
void removeFileOfKey(Txn& txn, InodeId file, const OriginRecord& record);
// False for an origin that has not changed since a lower level.
bool isFileOfKey(const View& view, InodeId file, const Origin& origin);
// By inode number. The index has only hashes, so the caller must check each file's origin.
std::vector<InodeId> filesOfKey(const View& view, const Origin& origin, InodeId after, size_t most);

// An upload with this ID may become visible without a commit.
void noteExportBegun(Txn& txn, const Origin& planned, uint64_t exportId);
// `endedId` is the export ID of that upload, or 0.
void noteExported(Txn& txn, const Origin& origin, uint64_t endedId);
// `exportId` is from the object's metadata. A copy of the object has it too, so it counts only
// until the export is committed.
bool isOwnExport(const View& view, const Origin& origin, uint64_t exportId);

}  // namespace trainfs::mds
