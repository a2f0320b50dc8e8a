// The requests of one session to one OST on one connection, from a hello until the channel is
// replaced or fenced. A channel verifies its session, admits its requests and executes them.
// Whatever it waits for (the MDS, a buffer, a disk), the other channels of its connection go on.
// Belongs to the worker's reactor; each of its coroutines keeps it alive.
#pragma once

#include <chrono>
#include <list>
#include <memory>

#include "oss/data/access.h"
#include "oss/data/request.h"
#include "oss/data/session_table.h"

namespace trainfs::oss {

class Connection;
class DataWorker;

class Channel : public std::enable_shared_from_this<Channel> {
 public:
  using Instant = std::chrono::steady_clock::time_point;

  Channel(DataWorker& worker, Connection& connection, const BulkHeader& hello);
  ~Channel();
  Channel(const Channel&) = delete;

  // Verifies the session and its key. This has no effect on other channels.
  Task<BulkStatus> verify(uint32_t ost);
  // With the result of verify(): waits for the channels that this one replaces. Unless the result
  // is kOk, the channel is closed.
  Task<BulkStatus> open(BulkStatus verified);
  // No further request starts. Those that are executing run to their end.
  void close();
  void fence();
  bool replaces(const Channel& other) const;
  void replaceBy(const Channel& newer);

  // Decides on a request from its head, and fills in its OST and admission.
  Task<BulkStatus> admit(Request& request);
  // Gets a buffer for an admitted write. None: kBusy, or the channel was closed.
  Task<BufferPool::Buffer> bufferFor(const Request& write, BufferPool::Waiter& waiter);
  // Takes an admitted and complete request. The connection gets exactly one reply for it.
  void submit(std::unique_ptr<Request> request);
  // The buffer of one of its replies is free.
  void uncharge(size_t bytes);
  // Once a second.
  void tick(Instant now);

  // True if it is the connection's channel for the MDT and OST of this frame.
  bool isFor(const BulkHeader& header) const {
    return SessionId{header.session}.mdt() == session_.mdt() && header.ost == ostIndex_;
  }
  SessionId session() const { return session_; }
  uint32_t epoch() const { return epoch_; }
  uint64_t serial() const { return serial_; }
  bool closed() const { return closed_; }
  // Requests that are stuck on a failed disk do not count; see DiskState::changes.
  bool executes() const;

 private:
  // Twice the client's window, because a client does not count the reads that it has withdrawn.
  static constexpr uint32_t kRequestsMax = 2 * kBulkChannelRequestsMax;
  // Per worker. A channel's only request is exempt, so every client makes progress.
  static constexpr uint32_t kOstRequestsMax = 16384;
  static constexpr size_t kBufferShare = 16 * kMiB;  // one request may take more, if it is alone
  static constexpr std::chrono::seconds kReservationMax{1};

  bool isVerified(uint32_t ost) const;
  Task<> verifyInBackground(std::shared_ptr<Channel> self, uint32_t ost);
  BulkStatus stillAdmitted(const Request& request) const;
  uint32_t shareOf(const Request& write) const;
  Task<> awaitShare(size_t bytes);
  Task<> dispatch(std::shared_ptr<Channel> self);
  Task<> reserve(std::unique_ptr<Request> request);
  Task<> serve(std::shared_ptr<Channel> self, std::unique_ptr<Request> request);
  void answer(const Request& request, Reply reply, Instant begun);

  DataWorker& worker_;
  Connection& connection_;
  const SessionId session_;
  const uint32_t epoch_, lane_, ostIndex_;
  const bool shared_;      // frame version 4
  const uint64_t serial_;  // in the order of the worker's hellos
  SessionAccess access_;

  bool open_ = false, closed_ = false;
  bool verifying_ = false, dispatching_ = false;
  bool congested_ = false;  // a write was discarded, and no reservation has been made since
  uint32_t verifiedOst_ = 0, verifiedIn_ = 0;  // the registration in which the MDT knew the session
  uint32_t requests_ = 0, executing_ = 0;
  size_t charged_ = 0;                         // buffers of its requests and unsent replies
  Event uncharged_;                            // pulses
  std::list<std::unique_ptr<Request>> queue_;  // reads and reservations, which wait for a buffer
  BufferPool::Waiter waiter_;                  // for the first of them
  BufferPool::Buffer reserved_;
  Instant reservedAt_;
};

}  // namespace trainfs::oss
