// An open file as the kernel uses it: fuse_file_info::fh points to one.
#pragma once

#include <fcntl.h>

#include <atomic>
#include <cstdint>
#include <memory>

#include "client/activity/caller.h"
#include "client/ops/open_file.h"
#include "fuse_client/kernel/page_use.h"

namespace trainfs::client {

struct KernelHandle {
  ops::FileHandle file;
  std::shared_ptr<PageUse> pages;
  int openFlags = O_RDONLY;
  bool cached = false;    // it uses the page cache, even once another client writes the file
  bool streamed = false;  // reads could fill it, but bypass it (streaming.h)
  bool retained = false;  // what it reads goes into the memory cache
  std::atomic<uint32_t> smallReads{0};  // consecutive ones, while streamed
  std::atomic<bool> hasMoveJob{false};  // MoveJobs may know this handle
  CallerPtr opener;                     // is charged for the write-back of mappings; may be null

  bool dirtiesPages() const { return file.writing && file.mappable; }
  // Linux has a third access mode, which allows only ioctls.
  bool isReadable() const { return file.mappable && (openFlags & O_ACCMODE) != O_ACCMODE; }
  bool isWritable() const { return file.writing && (openFlags & O_ACCMODE) != O_ACCMODE; }
};

}  // namespace trainfs::client
