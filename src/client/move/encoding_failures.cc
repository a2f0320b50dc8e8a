#include "client/move/encoding_failures.h"

#include <cerrno>
#include <cstring>
#include <utility>

#include "trainfs/protocol/feature_level.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::client {
namespace {

std::string explainEncodingError(int error) {
  switch (error) {
    case ETXTBSY:
      return "it is open for writing, or was changed during the encoding; try again later";
    case EDOM:
      return "files below " + std::to_string(kEncodedFileBytesMin / kMiB) + " MiB are not encoded";
    case EALREADY:
      return "it is encoded with that code already";
    case ERANGE:
      return "its pool has too few nodes or racks for that code";
    case EOPNOTSUPP:
      return "erasure coding needs feature level " + std::to_string(kLevelParity) +
             "; run `tfs upgrade`";
    case ENOSPC:
      return "an OST has no space for its fragments; see `tfs df`";
    case EHOSTDOWN:
      return "an OST that has its data is down; see `tfs health`";
    case EBUSY:
      return "its attributes or its clones keep changing; try again later";
    case EMLINK:
      return "it has got snapshots or clones that would keep its copies; try again as root";
    case EPROTO:
      return "a server has sent a reply that does not fit the encoding";
    default:
      return std::strerror(error);
  }
}

}  // namespace

MoveResult encodingFailure(int error, std::string message) {
  if (message.empty() || message == std::strerror(error)) message = explainEncodingError(error);
  return {.error = error, .message = std::move(message)};
}

}  // namespace trainfs::client
