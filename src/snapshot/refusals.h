// The messages for a snapshot that cannot be created or deleted. A system call returns only an
// errno, so these functions look at the directory to find the reason. They keep the error's code.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "snapshot/entries.h"

namespace trainfs::tfs {

enum class CreateStep : uint8_t { kPrepare, kClone };

Failure explainFailedCreate(const Folder& directory, const std::string& name, CreateStep step,
                            const Failure& error);
// `top` is the snapshot, if it could be opened and still has its name.
Failure explainFailedDelete(const Folder& directory, const std::string& name,
                            const std::optional<Folder>& top, const Failure& error);

}  // namespace trainfs::tfs
