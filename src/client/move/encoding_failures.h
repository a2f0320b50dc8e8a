// What users read when an encoding fails.
#pragma once

#include <string>

#include "client/move/mover.h"

namespace trainfs::client {

// `message` is that of the MDS, if any. It is kept unless it only names the errno.
MoveResult encodingFailure(int error, std::string message = {});

}  // namespace trainfs::client
