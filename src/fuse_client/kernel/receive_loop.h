// The threads that receive requests from /dev/fuse: all of them, or, beside io_uring, those that do
// not come through the kernel's rings (forgotten inodes, interruptions, the first ones of a mount).
// They hand requests on and never wait for a server, so a few serve any number of callers; they
// live as long as the mount.
//
// libfuse's own loop receives every request into one buffer per thread, which the next request
// overwrites. Here a write keeps the buffer it came in until the OSTs have the data, and its thread
// goes on with another: no copy. How many may do so, places.h says: there is always one to receive
// the next request into. While the mount has large buffered writes, the threads receive into
// WriteBuffers, which WriteBack takes over.
//
// They wait in epoll, which wakes the one that came last, whose memory is in the caches; read(2)
// would wake each in turn. While one of them spins, nobody is woken.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

#include "client/base/buffer_pool.h"
#include "client/base/write_buffers.h"
#include "fuse_client/restart/request_journal.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/base/spinner.h"

struct fuse_buf;
struct fuse_session;

namespace trainfs::client {

class ReceiveLoop {
 public:
  // `ended` runs once, on one of the threads, when the kernel has let the mount go.
  // `interrupted`: a caller was hit by a signal while it waits.
  // `repeated`: requests that an earlier process has received.
  ReceiveLoop(fuse_session* session, BufferPool& buffers, WriteBuffers& writeBuffers,
              RequestJournal& journal, uint32_t threads, uint32_t spinMicroseconds,
              std::vector<RequestRecord> repeated, std::function<void()> interrupted,
              std::function<void()> ended);
  ~ReceiveLoop();  // ends the threads; not during a pause

  // Requests stay in the kernel's queue until resume(). isPaused(): the last handler has returned.
  void pause() { gate_.close(); }
  bool isPaused() const { return gate_.isEmpty(); }
  void resume() { gate_.open(); }

  // The kernel's number of the request whose handler runs on this thread; 0 over io_uring.
  static uint64_t currentRequest();

  // Called by the handler of a write that one of these threads received: takes over the buffer that
  // it came in.
  static BufferPool::Buffer keep();

  // Lets another thread run the handler of a request that was held back. `buffer` is from keep().
  static void runHandler(uint64_t request, BufferPool::Buffer buffer,
                         const std::function<void()>& handler);

 private:
  void run(const std::vector<RequestRecord>& repeated);
  // Bytes received, or -errno. If there are some, the thread is inside the gate until process().
  int receive(fuse_buf& into);
  int receiveSpinning(fuse_buf& into, size_t lastDataBytes);
  int receiveWhenWoken(fuse_buf& into, bool mayBeLong);
  bool isPartOfLonePathWalk(const fuse_buf& request, bool queueWasEmpty);
  void setWaking(bool waking);  // whether the next request wakes a thread
  void process(fuse_buf& received);

  fuse_session* session_;
  BufferPool& buffers_;
  WriteBuffers& writeBuffers_;
  RequestJournal& journal_;
  Gate gate_;
  std::function<void()> interrupted_, ended_;
  const Descriptor epoll_, stop_;
  std::mutex spinning_;  // has who uses spinner_; never waited for
  Spinner<> spinner_;
  uint32_t lastCaller_ = 0;  // of a request that the spinning thread received
  std::atomic<bool> told_{false};
  std::vector<std::thread> threads_;
};

}  // namespace trainfs::client
