// Makes one kind of call fail with EIO for one inode, loaded with LD_PRELOAD. $FAILING_INODE is its
// number. $FAILING_CALL is "names" (the query for its paths), "stat", "readlink" or "xattrs".
#define _GNU_SOURCE  // NOLINT(readability-identifier-naming): named by glibc
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

static int fails(const char* call, unsigned long long inode) {
  const char* wanted = getenv("FAILING_CALL");
  const char* number = getenv("FAILING_INODE");
  if (wanted == NULL || number == NULL || strcmp(call, wanted) != 0 ||
      inode != strtoull(number, NULL, 10))
    return 0;
  errno = EIO;
  return 1;
}

int fstatat64(int directory, const char* name, struct stat64* status, int flags) {
  __typeof__(fstatat64)* real = dlsym(RTLD_NEXT, "fstatat64");
  return real(directory, name, status, flags) != 0 || fails("stat", status->st_ino) ? -1 : 0;
}

static int failsAt(const char* call, int directory, const char* name) {
  struct stat64 status;
  return fstatat64(directory, name, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
         fails(call, status.st_ino);
}

ssize_t getxattr(const char* path, const char* name, void* value, size_t size) {
  __typeof__(getxattr)* real = dlsym(RTLD_NEXT, "getxattr");
  const char* query = strstr(name, ".names.");
  if (query != NULL && fails("names", strtoull(query + strlen(".names."), NULL, 16))) return -1;
  return real(path, name, value, size);
}

ssize_t readlinkat(int directory, const char* name, char* text, size_t size) {
  __typeof__(readlinkat)* real = dlsym(RTLD_NEXT, "readlinkat");
  return failsAt("readlink", directory, name) ? -1 : real(directory, name, text, size);
}

ssize_t llistxattr(const char* path, char* names, size_t size) {
  __typeof__(llistxattr)* real = dlsym(RTLD_NEXT, "llistxattr");
  return failsAt("xattrs", AT_FDCWD, path) ? -1 : real(path, names, size);
}
