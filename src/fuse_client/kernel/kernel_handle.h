// An open file as the kernel uses it: fuse_file_info::fh points to one.
#pragma once

#include <atomic>
#include <cstdint>

#include "client/ops/open_file.h"

namespace trainfs::client {

struct KernelHandle {
  ops::FileHandle file;
  bool cached = false;    // reads fill the page cache, even once another client writes the file
  bool streamed = false;  // reads could fill it, but bypass it (streaming.h)
  // Inode::pageFills at open. The kernel drops a file's pages when it is opened for writing, so it
  // has none for as long as the two are equal.
  uint64_t pageFillsAtOpen = 0;
  std::atomic<uint32_t> smallReads{0};  // consecutive ones, while streamed
};

}  // namespace trainfs::client
