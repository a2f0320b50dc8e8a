// The C functions for attributes, extended attributes and layouts.
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <climits>

#include "client/ops/totals_ops.h"
#include "library/api/handles.h"
#include "library/ops/attributes.h"
#include "library/ops/placement.h"
#include "striping/layout_text.h"

using namespace trainfs;
using namespace trainfs::library;

namespace {

template <typename Act, typename... Arguments>
int changeSubject(Subject subject, const Act& act, const Arguments&... arguments) {
  return guarded([&] { return returnCode(runOn<Done>(subject, act, arguments...)); });
}

Task<Status> mayAccess(Call& call, const Found& found, int mode) {
  if (const auto allowed = co_await call.may(found, mode); !allowed) co_return allowed;
  co_return (mode & W_OK) != 0 ? call.mayChange() : Done{};
}

Task<Status> truncateByPath(Call& call, const Found& found, uint64_t sizeBytes) {
  const uint32_t mode = found.attributes.mode;
  if (!S_ISREG(mode)) co_return Errno(S_ISDIR(mode) ? EISDIR : EINVAL);
  if (const auto allowed = co_await call.may(found, kMayWrite); !allowed) co_return allowed;
  co_return co_await changeSize(call, found, sizeBytes);
}

Task<Status> exportTotals(Call& call, const Found& found, trainfs_totals* result) {
  if (!S_ISDIR(found.attributes.mode)) co_return Errno(ENOTDIR);
  if (const auto allowed = co_await call.may(found, kMayRead); !allowed) co_return allowed;
  const auto report = co_await call.start<TotalsReport>(client::ops::getTotals, found.id(), true);
  if (!report) co_return report.error();
  const auto& totals = report->totals;
  *result = {.files = totals.files,
             .directories = totals.directories,
             .apparent_bytes = totals.apparentBytes,
             .allocated_bytes = totals.allocatedBytes,
             .regular_bytes = totals.regularBytes,
             .replicated_bytes = totals.replicatedBytes,
             .further_names = totals.furtherNames,
             .settled = report->isSettled() ? 1U : 0U};
  co_return Done{};
}

}  // namespace

int trainfs_stat(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                 struct trainfs_stat* result) {
  if (result == nullptr) return -EFAULT;
  return changeSubject({volume, file, path, flags}, [&](Call&, const Found& found) {
    *result = describe(found);
    return ready<Done>(Done{});
  });
}

int trainfs_access(trainfs_volume* volume, const char* path, int mode) {
  if ((mode & ~(R_OK | W_OK | X_OK)) != 0) return -EINVAL;
  return changeSubject({volume, nullptr, path}, mayAccess, mode);
}

int trainfs_chmod(trainfs_volume* volume, trainfs_file* file, const char* path, uint32_t mode) {
  return changeSubject({volume, file, path}, changeMode, mode);
}

int trainfs_chown(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                  uint32_t uid, uint32_t gid) {
  return changeSubject({volume, file, path, flags}, changeOwner, uid, gid);
}

int trainfs_utimens(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                    const struct trainfs_time* times) {
  constexpr std::array<trainfs_time, 2> kNow{{{0, UTIME_NOW}, {0, UTIME_NOW}}};
  if (times == nullptr) times = kNow.data();
  return changeSubject({volume, file, path, flags}, changeTimes, times[0], times[1]);
}

int trainfs_truncate(trainfs_volume* volume, trainfs_file* file, const char* path, uint64_t size) {
  if (file != nullptr && (file->flags & O_ACCMODE) == O_RDONLY) return -EINVAL;
  return changeSubject({volume, file, path}, file != nullptr ? changeSize : truncateByPath, size);
}

int trainfs_getxattr(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                     const char* name, void* buffer, size_t size) {
  if (name == nullptr) return -EFAULT;
  return readSubject({volume, file, path, flags}, buffer, size, readXattr, name);
}

int trainfs_setxattr(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                     const char* name, const void* value, size_t size) {
  if (name == nullptr || (value == nullptr && size != 0)) return -EFAULT;
  if (size > kXattrValueBytesMax) return -E2BIG;
  const Subject subject{volume, file, path, flags & ~(XATTR_CREATE | XATTR_REPLACE)};
  const std::string_view bytes(static_cast<const char*>(value), size);
  return changeSubject(subject, [&](Call& call, const Found& found) {
    return writeXattr(call, found,
                      {.name = name,
                       .value = std::string(bytes),
                       .create = (flags & XATTR_CREATE) != 0,
                       .replace = (flags & XATTR_REPLACE) != 0});
  });
}

int trainfs_listxattr(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                      char* buffer, size_t size) {
  return readSubject({volume, file, path, flags}, buffer, size, listXattrs);
}

int trainfs_removexattr(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                        const char* name) {
  if (name == nullptr) return -EFAULT;
  return changeSubject({volume, file, path, flags}, removeXattr, name);
}

int trainfs_get_layout(trainfs_volume* volume, const char* path, char* buffer, size_t size) {
  return trainfs_getxattr(volume, nullptr, path, 0, striping::kLayoutXattr, buffer, size);
}

int trainfs_set_layout(trainfs_volume* volume, const char* path, const char* layout) {
  if (layout == nullptr) return -EFAULT;
  return guarded([&] {
    lastError() = striping::parseLayout(layout).error;
    if (!lastError().empty()) return -EINVAL;
    return trainfs_setxattr(volume, nullptr, path, 0, striping::kLayoutXattr, layout,
                            std::strlen(layout));
  });
}

int trainfs_set_copies(trainfs_volume* volume, const char* path, uint32_t copies) {
  lastError().clear();
  return changeSubject({volume, nullptr, path}, [&](Call& call, const Found& found) {
    return setCopies(call, found, copies, lastError());
  });
}

int trainfs_locate(trainfs_volume* volume, const char* path, uint64_t offset,
                   struct trainfs_block* blocks, size_t count) {
  if (blocks == nullptr) return -EFAULT;
  if (count == 0) return -EINVAL;
  return guarded([&] {
    return returnCode(runOn<size_t>({volume, nullptr, path}, [&](Call& call, const Found& found) {
      return locate(call, found, offset, {blocks, std::min<size_t>(count, INT_MAX)});
    }));
  });
}

int trainfs_get_totals(trainfs_volume* volume, const char* path, struct trainfs_totals* result) {
  if (result == nullptr) return -EFAULT;
  return changeSubject({volume, nullptr, path}, exportTotals, result);
}
