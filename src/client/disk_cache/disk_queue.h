// Each queue of the disk cache is a pool of its own, with timeouts.
#pragma once

#include "client/base/thread_pool.h"

namespace trainfs::client::disk {

using DiskQueue = ThreadPool;

}  // namespace trainfs::client::disk
