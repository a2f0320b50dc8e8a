#include "oss/store/verifier_note.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "trainfs/base/descriptor.h"
#include "trainfs/base/logging.h"

namespace trainfs::oss {

uint64_t VerifierNote::read() const {
  const Descriptor file(open(path_.c_str(), O_RDONLY | O_CLOEXEC));
  uint64_t verifier = 0;
  return file && ::read(*file, &verifier, sizeof verifier) == sizeof verifier ? verifier : 0;
}

void VerifierNote::write(uint64_t verifier) const {
  mkdir(path_.substr(0, path_.rfind('/')).c_str(), 0700);
  const Descriptor file(open(path_.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
  if (file && ::write(*file, &verifier, sizeof verifier) == sizeof verifier) return;
  spdlog::warn(
      "cannot write {}: {}; if this server is killed, clients will be told that writes may have "
      "been lost even if none were",
      path_, strerror(errno));
}

void VerifierNote::remove() const {
  if (unlink(path_.c_str()) != 0 && errno != ENOENT)
    spdlog::critical("cannot remove {}: {}", path_, strerror(errno));
}

}  // namespace trainfs::oss
