#include "tfs/du/tree_usage.h"

#include <unistd.h>

#include <utility>

#include "trainfs/protocol/ioctls.h"
#include "tree/directory_reader.h"

namespace trainfs::tfs {
namespace {

// Bounds the stack and the open descriptors.
constexpr uint64_t kUsageDepthMax = 4096;

MeasuredUsage usageOfInode(const struct stat& status) {
  return {totalsOfInode(status.st_mode, status.st_size, status.st_blocks)};
}

}  // namespace

void MeasuredUsage::add(const MeasuredUsage& part) {
  totals += part.totals;
  isCurrent = isCurrent && part.isCurrent;
  isComplete = isComplete && part.isComplete;
}

TreeUsage::TreeUsage(const Options& options, Failures& failures, List list)
    : options_(options), failures_(failures), list_(std::move(list)) {}

MeasuredUsage TreeUsage::measure(const std::string& path, const struct stat& status) {
  device_ = status.st_dev;
  return visit({AT_FDCWD, path.c_str(), path}, status);
}

MeasuredUsage TreeUsage::visit(const Place& place, const struct stat& status) {
  const bool isDirectory = S_ISDIR(status.st_mode), isTop = place.depth == 0;
  if (!isDirectory && !isTop && !isCountedHere(place.directory, status))
    return {.totals = {.furtherNames = 1}};
  const auto usage = isDirectory ? visitDirectory(place, status) : usageOfInode(status);
  if (place.depth <= options_.depthMax && (isDirectory || isTop || options_.listsFiles))
    list_(place.path, usage);
  return usage;
}

MeasuredUsage TreeUsage::visitDirectory(const Place& place, const struct stat& status) {
  DirectoryReader reader(place.directory, place.name);
  const uid_t user = geteuid();
  const bool mayHaveTotals = reader.error() == 0 && (user == 0 || user == status.st_uid);
  const auto known = mayHaveTotals ? readTotals(reader.fd(), place) : std::nullopt;
  auto walked = usageOfInode(status);
  if (!known || place.depth < options_.depthMax) {
    Place here = place;
    if (known) here.isCurrent = known->isCurrent;
    walked.add(visitEntries(reader, here, !known || options_.listsFiles));
  }
  return known.value_or(walked);
}

MeasuredUsage TreeUsage::visitEntries(DirectoryReader& reader, const Place& place,
                                      bool needsFiles) {
  MeasuredUsage sum;
  // An entry that is removed meanwhile is no error.
  const auto fail = [&](const std::string& path, int error) {
    if (error == 0 || error == ENOENT) return;
    failures_.add(path, error);
    sum.isComplete = false;
  };
  if (place.depth == kUsageDepthMax) {
    fail(place.path, ENAMETOOLONG);
    return sum;
  }
  const std::string prefix = place.path.ends_with('/') ? place.path : place.path + "/";
  while (const dirent* entry = reader.next()) {
    if (!needsFiles && entry->d_type != DT_DIR && entry->d_type != DT_UNKNOWN) continue;
    const Place below{reader.fd(), entry->d_name, prefix + entry->d_name, place.depth + 1,
                      place.isCurrent};
    struct stat status{};
    if (fstatat(below.directory, below.name, &status, AT_SYMLINK_NOFOLLOW) != 0)
      fail(below.path, errno);
    else if (status.st_dev == device_)
      sum.add(visit(below, status));
  }
  fail(place.path, reader.error());
  return sum;
}

// Totals that are current are so for all directories below, which therefore do not wait again.
std::optional<MeasuredUsage> TreeUsage::readTotals(int directory, const Place& place) {
  if (!options_.usesTotals) return std::nullopt;
  client::TotalsCall call{.waits = place.isCurrent.has_value() ? 0U : 1U};
  if (ioctl(directory, client::kGetTotals, &call) != 0) {
    if (errno == ENOTTY || errno == EOPNOTSUPP || errno == EAGAIN) options_.usesTotals = false;
    return std::nullopt;
  }
  return MeasuredUsage{.totals = call.totals,
                       .isFromTotals = true,
                       .isCurrent = place.isCurrent.value_or(call.isCurrent != 0)};
}

// An older client cannot tell the primary name. The first name that the walk finds then counts.
bool TreeUsage::isCountedHere(int directory, const struct stat& file) {
  if (file.st_nlink < 2) return true;
  if (countedLinks_.contains(file.st_ino)) return false;
  uint64_t value = file.st_ino;
  if (ioctl(directory, client::kIsCountedHere, &value) == 0 && value == 0) return false;
  countedLinks_.insert(file.st_ino);
  return true;
}

}  // namespace trainfs::tfs
