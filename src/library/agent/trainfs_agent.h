/* What the bucket agent and tfs need from libtrainfs beyond trainfs.h. This header is not
 * installed, and its functions can change in any release. They block, are thread-safe, and report
 * errors as those of trainfs.h do. They name inodes instead of paths, and so follow no symbolic
 * link. */
#pragma once

#include "trainfs.h"

/* NOLINTBEGIN(readability-identifier-naming): a C interface */

#ifdef __cplusplus
extern "C" {
#endif

/* Sends a Request of buckets.capnp to the MDT of `inode`, and returns the errno of the reply as an
 * error. An inode whose lower 48 bits are 0 stands for its MDT. A request with `importFiles.mdt`
 * goes to that MDT. `*reply` is a string for trainfs_agent_free(), or NULL if no MDS replied.
 *
 * Both messages are JSON. A struct or group is an object with the schema's field names, and a union
 * has only its active member. Integers are numbers, an enum is its name, and Void is true. An
 * absent field has its default. Example: {"submit": {"kind": "refresh", "bucket": "corpus"}} */
int trainfs_agent_call(trainfs_volume* volume, uint64_t inode, const char* request, char** reply);
void trainfs_agent_free(char* reply);

/* Opens a regular file or a directory by its inode number, with O_RDONLY, or with O_RDWR for the
 * unnamed file of `beginFill`. Closing that one discards it. Reads leave the atime as it is. */
int trainfs_agent_open(trainfs_volume* volume, uint64_t inode, int flags, trainfs_file** file);

/* A released file, its origin, and all of its verified data. */
struct trainfs_agent_object {
  uint64_t inode;
  const char *bucket, *key, *version, *etag;
  const void* data;
  size_t size;
  int error; /* the result: 0, or an errno */
};
/* Restores up to `fillsMax` files of one MDT, each of at most 16 MiB, with two commands. After an
 * error, of the call or of one file, `beginFill` may still work. */
int trainfs_agent_restore(trainfs_volume* volume, struct trainfs_agent_object* objects,
                          size_t count);

int trainfs_agent_stat(trainfs_volume* volume, uint64_t inode, struct trainfs_stat* result);
int trainfs_agent_lookup(trainfs_volume* volume, uint64_t directory, const char* name,
                         struct trainfs_stat* result);

/* Returns the subdirectory of that name, and creates it with these owners and this mode if it is
 * missing. ENOTDIR: the name leads to something else. */
int trainfs_agent_mkdir(trainfs_volume* volume, uint64_t directory, const char* name, uint32_t uid,
                        uint32_t gid, uint32_t mode, uint64_t* inode);

/* Removes an empty subdirectory. ESTALE: the name no longer leads to `inode`. */
int trainfs_agent_rmdir(trainfs_volume* volume, uint64_t directory, const char* name,
                        uint64_t inode);

/* As trainfs_readdir without TRAINFS_WITH_STAT. `*cookie` is 0 at first. */
int trainfs_agent_readdir(trainfs_volume* volume, uint64_t directory, uint64_t* cookie,
                          struct trainfs_dirent* entries, size_t count);

/* The key of the folder that a directory stands for. The first returns its length, or ENODATA. */
int trainfs_agent_get_folder(trainfs_volume* volume, uint64_t directory, char* buffer, size_t size);
int trainfs_agent_set_folder(trainfs_volume* volume, uint64_t directory, const char* key);

/* One path of the inode below the directory `top`, without a leading slash. Returns its length.
 * ENOENT: it has no name there. */
int trainfs_agent_path(trainfs_volume* volume, uint64_t inode, uint64_t top, char* buffer,
                       size_t size);

#ifdef __cplusplus
}
#endif

/* NOLINTEND(readability-identifier-naming) */
