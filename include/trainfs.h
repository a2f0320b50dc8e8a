/* libtrainfs: access to a trainfs file system without a mount. See libtrainfs(3).
 *
 * Unless stated otherwise, a function returns 0 or a count on success, and a negative errno on
 * failure. Flags and modes have the values of the system call of the same name.
 *
 * A path starts at the root of the volume, with or without a leading slash, and cannot leave it.
 * All functions are thread-safe, but a handle must not be in use while it is being closed. Volumes,
 * files and directories stay usable in the child of a fork().
 *
 * Later releases add functions, but change no function and no structure.
 */
#ifndef TRAINFS_H
#define TRAINFS_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* NOLINTBEGIN(readability-identifier-naming): a C interface */

typedef struct trainfs_volume trainfs_volume;
typedef struct trainfs_file trainfs_file;
typedef struct trainfs_dir trainfs_dir;
typedef struct trainfs_batch trainfs_batch;
typedef struct trainfs_buffer trainfs_buffer;

/* ---- Volumes ---- */

const char* trainfs_version(void);

/* Explains the last failure of trainfs_connect(), trainfs_set_layout() or trainfs_set_copies() on
 * this thread, or why a child process could not connect. Valid until the thread's next call. */
const char* trainfs_last_error(void);

/* `handler` receives the library's messages of up to `level`, a priority of syslog(3). It runs on
 * any thread, and must neither block nor call the library. By default they are discarded. */
void trainfs_set_log_handler(void (*handler)(int level, const char* message), int level);
/* Installs a handler that appends to a file. */
int trainfs_set_log_file(const char* path, int level);

/* Ends all connections of the process, as exit() does. Call it before _exit() or exec: otherwise
 * other clients may have to wait for the lease of this one. */
void trainfs_shutdown(void);

/* `source`: HOST[:PORT][,HOST...]:/FSNAME[/DIRECTORY]. `options`: a comma-separated list, or NULL.
 * The volume acts for the effective user and groups, and with the umask, that the process has now.
 */
int trainfs_connect(const char* source, const char* options, trainfs_volume** volume);
/* Another handle of the same connection, for another user. EPERM: the process is not root and has
 * no key. */
int trainfs_as_user(trainfs_volume* volume, uint32_t uid, uint32_t gid, const uint32_t* groups,
                    size_t group_count, trainfs_volume** other);
/* Releases the handle. The connection ends when its last volume, file, directory and batch is gone.
 */
int trainfs_disconnect(trainfs_volume* volume);
/* Returns the previous mask. */
int trainfs_umask(trainfs_volume* volume, uint32_t mask);
/* Functions that fill a buffer return the length of the value and add no NUL byte. They fail with
 * ERANGE if it does not fit, and only return the length if `size` is 0. */
int trainfs_uuid(trainfs_volume* volume, char* buffer, size_t size);

struct trainfs_statfs {
  uint64_t total_bytes, free_bytes, available_bytes, files, free_files;
};
int trainfs_statfs(trainfs_volume* volume, const char* path, struct trainfs_statfs* result);

/* ---- Names ---- */

int trainfs_mkdir(trainfs_volume* volume, const char* path, uint32_t mode);
int trainfs_mknod(trainfs_volume* volume, const char* path, uint32_t mode, uint64_t device);
int trainfs_symlink(trainfs_volume* volume, const char* target, const char* path);
int trainfs_link(trainfs_volume* volume, const char* existing, const char* path);
int trainfs_unlink(trainfs_volume* volume, const char* path);
int trainfs_rmdir(trainfs_volume* volume, const char* path);
/* `flags`: 0, RENAME_NOREPLACE or RENAME_EXCHANGE. */
int trainfs_rename(trainfs_volume* volume, const char* from, const char* to, int flags);
int trainfs_readlink(trainfs_volume* volume, const char* path, char* buffer, size_t size);

/* ---- Attributes ---- */

/* These functions act on `file` if it is not NULL, and otherwise on `path`. */
#define TRAINFS_NOFOLLOW 0x100 /* as AT_SYMLINK_NOFOLLOW */

struct trainfs_time {
  int64_t seconds;
  int64_t nanoseconds;
};
struct trainfs_stat {
  uint64_t inode, size, blocks, device;
  uint32_t mode, links, uid, gid;
  struct trainfs_time atime, mtime, ctime, btime;
  uint64_t stripe_size; /* of the first OST component of a regular file, otherwise 0 */
  uint32_t copies;      /* likewise, and 0 until that component has OSTs */
  uint32_t reserved[5];
};

int trainfs_stat(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                 struct trainfs_stat* result);
int trainfs_chmod(trainfs_volume* volume, trainfs_file* file, const char* path, uint32_t mode);
/* UINT32_MAX leaves an ID as it is. */
int trainfs_chown(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                  uint32_t uid, uint32_t gid);
/* `times`: atime and mtime, with UTIME_NOW and UTIME_OMIT as in utimensat(2). NULL: both now. */
int trainfs_utimens(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                    const struct trainfs_time* times);
int trainfs_truncate(trainfs_volume* volume, trainfs_file* file, const char* path, uint64_t size);
int trainfs_getxattr(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                     const char* name, void* buffer, size_t size);
/* `flags` may also have XATTR_CREATE or XATTR_REPLACE. */
int trainfs_setxattr(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                     const char* name, const void* value, size_t size);
/* Each name ends with a NUL byte. */
int trainfs_listxattr(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                      char* buffer, size_t size);
int trainfs_removexattr(trainfs_volume* volume, trainfs_file* file, const char* path, int flags,
                        const char* name);
int trainfs_access(trainfs_volume* volume, const char* path, int mode);

/* ---- Files ---- */

/* Opens a regular file. O_PATH and O_TMPFILE are not supported. */
int trainfs_open(trainfs_volume* volume, const char* path, int flags, uint32_t mode,
                 trainfs_file** file);
/* Releases the handle even if it fails. An error means that earlier writes were lost. */
int trainfs_close(trainfs_file* file);
/* What trainfs_close() waits for and reports, without closing the file. */
int trainfs_flush(trainfs_file* file);
/* Fewer bytes than requested mean the end of the file. */
int64_t trainfs_pread(trainfs_file* file, void* buffer, size_t size, uint64_t offset);
/* With O_APPEND it ignores `offset`. It returns a short count only if the rest has failed. */
int64_t trainfs_pwrite(trainfs_file* file, const void* data, size_t size, uint64_t offset);
int trainfs_fsync(trainfs_file* file);
int trainfs_fallocate(trainfs_file* file, int mode, uint64_t offset, uint64_t length);

/* ---- Directories ---- */

#define TRAINFS_WITH_STAT 1 /* as lstat; otherwise only `inode` and the type in `mode` are set */

struct trainfs_dirent {
  struct trainfs_stat stat;
  char name[256];
};
int trainfs_opendir(trainfs_volume* volume, const char* path, int flags, trainfs_dir** directory);
/* Returns up to `count` entries, without "." and "..", and 0 at the end. */
int trainfs_readdir(trainfs_dir* directory, struct trainfs_dirent* entries, size_t count);
int trainfs_closedir(trainfs_dir* directory);

/* ---- Layouts ---- */

/* A layout is text, such as "stripe_size=1M stripe_count=4 copies=2". */
int trainfs_get_layout(trainfs_volume* volume, const char* path, char* buffer, size_t size);
/* Of an empty file, or the default of a directory. EEXIST: the file has data. */
int trainfs_set_layout(trainfs_volume* volume, const char* path, const char* layout);
/* Gives a file 1 to 3 copies. It returns when the data has been copied. An erasure-coded file
 * counts as 3 copies, because it is as safe; any other number decodes it. */
int trainfs_set_copies(trainfs_volume* volume, const char* path, uint32_t copies);

struct trainfs_copy {
  uint32_t ost;
  char node[256], rack[256];
};
struct trainfs_block {
  uint64_t offset, length;
  uint32_t copy_count; /* that serve reads now; 0 for a hole, data on the MDT or encoded data */
  struct trainfs_copy copies[5];
};
/* Describes the file from `offset` on, in up to `count` consecutive blocks. Returns 0 at its end.
 */
int trainfs_locate(trainfs_volume* volume, const char* path, uint64_t offset,
                   struct trainfs_block* blocks, size_t count);

/* ---- Directory totals ---- */

/* A file with several names counts once, in the directory of its primary name. */
struct trainfs_totals {
  uint64_t files, directories; /* `files` are all other types; `directories` include the top one */
  uint64_t apparent_bytes, allocated_bytes;
  uint64_t regular_bytes;    /* the sizes of the regular files alone */
  uint64_t replicated_bytes; /* each of these times its number of copies */
  uint64_t further_names;    /* hard links other than primary names */
  uint32_t settled;          /* 1: no change of the tree is missing */
};
/* Of a directory and all below it, without a walk. EPERM: the caller is neither its owner nor root.
 * EOPNOTSUPP: the feature level is below 12. EAGAIN: the servers are still counting. */
int trainfs_get_totals(trainfs_volume* volume, const char* path, struct trainfs_totals* result);

/* ---- Batches of reads ---- */

#define TRAINFS_BATCH_MAX 1048576

struct trainfs_read {
  const char* path; /* used if `file` is NULL */
  trainfs_file* file;
  uint64_t offset;
  void* buffer;
  uint64_t length;    /* 0 only asks for `file_size` */
  int64_t result;     /* out: as of trainfs_pread() */
  uint64_t file_size; /* out */
};
/* Starts the reads and returns at once. The array and the buffers must stay valid, and the files
 * open, until trainfs_batch_wait() has returned 0 or trainfs_batch_free() has returned. */
int trainfs_batch_start(trainfs_volume* volume, struct trainfs_read* reads, size_t count,
                        trainfs_batch** batch);
/* 0: every read has its result. ETIMEDOUT: not yet; a negative timeout never ends. ECHILD: the
 * batch belongs to the parent process. */
int trainfs_batch_wait(trainfs_batch* batch, int timeout_ms);
/* Cancels the reads that have not finished. The library does not touch the buffers afterwards. */
int trainfs_batch_free(trainfs_batch* batch);

/* ---- Shared buffers ---- */

/* These work on ordinary descriptors, and need neither a volume nor a key. A trainfs mount receives
 * into the buffer, or sends from it, past the page cache. On any other file system, and in the
 * child of a fork(), they call pread(2) and pwrite(2). A child shares the memory with its parent.
 */

/* The memory is page-aligned and zeroed, and is allocated at once. Reuse it. */
int trainfs_buffer_create(size_t size, trainfs_buffer** buffer);
void* trainfs_buffer_data(trainfs_buffer* buffer);
int trainfs_buffer_free(trainfs_buffer* buffer);

struct trainfs_range {
  uint64_t offset, length; /* in the file */
  uint64_t buffer_offset;
  int64_t result; /* out: `length`, less at the end of the file, or a negative errno */
};
/* The ranges run concurrently, unless they overlap. Returns 0, or the first negative result. Any
 * part of a range that has failed may have been transferred. EINVAL: a range lies outside the
 * buffer, and nothing was done. Threads can use different parts of one buffer at the same time. */
int trainfs_buffer_read(trainfs_buffer* buffer, int fd, struct trainfs_range* ranges, size_t count);
int trainfs_buffer_write(trainfs_buffer* buffer, int fd, struct trainfs_range* ranges,
                         size_t count);

/* NOLINTEND(readability-identifier-naming) */

#ifdef __cplusplus
}
#endif

#endif
