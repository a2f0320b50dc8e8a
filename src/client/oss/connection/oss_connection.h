// One connection to one data port of an OSS. It decides when the socket and each channel open and
// close, and passes replies to their requests. After a failure it connects again and resends what
// is unanswered, in order and with the same request numbers. It has a socket only while it is in
// use. With frame version 3 it carries one channel, with version 4 those of all OSTs and MDTs.
//
// It runs on the thread of its DataWorker, which keeps it alive until it is dormant(). Other
// threads use mux(). Design: docs/design/data-path.md, "The parts of a connection".
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "client/oss/connection/channel_mux.h"
#include "client/oss/connection/oss_channel.h"
#include "client/oss/connection/reply_reader.h"
#include "client/transport/link_choice.h"

namespace trainfs::client {

// How often a worker looks for connections whose keys have changed.
inline constexpr std::chrono::seconds kKeyCheckInterval{1};

class OssConnection final : public std::enable_shared_from_this<OssConnection>,
                            private SecureSocket::Listener {
 public:
  // `name` is for the log. `window`: unanswered requests per channel.
  OssConnection(DataWorker& worker, RequestRouter& router, OssAddress address, std::string name,
                uint32_t window, uint32_t lane);

  // ---- any thread ----
  // For a new connection without channels: connects once, to find out whether the link works.
  void probe(OssLinks::Link link);
  ChannelMux& mux() { return mux_; }
  // Has the worker look at every channel.
  void review();
  // For the worker's inbox: true when it was not wanted yet.
  bool wantAttention() { return !attentionWanted_.exchange(true, std::memory_order_acq_rel); }
  void attentionGiven() { attentionWanted_.exchange(false, std::memory_order_acq_rel); }

  // ---- the worker's thread ----
  // Does whatever is due. Harmless when nothing is.
  void attend();
  void timerExpired(TimePoint when);
  // Fails the requests that have timed out or whose OST is lost. `late` runs under the mux's mutex.
  void expire(const std::function<bool(const Request&)>& late);
  // Fails the requests that no caller waits for and no server can have.
  void leaveOutUnwanted();
  // Closes the socket if no request is queued or unanswered.
  bool closeIfUnused();
  // Replaces the socket if a key or the policy has changed.
  void checkKey(TimePoint now);
  // It has no socket and no requests, so the worker need not keep track of it.
  bool dormant() const { return socket_.isIdle() && mux_.load() == 0; }

 private:
  void socketReady() override;
  void connectFailed(SecureSocket::Failure failure, const std::string& reason) override;
  void received(int result) override;
  void writable() override { mux_.unblock(); }
  void operationCancelled() override;

  void wakeAt(TimePoint when);
  bool carriesChannels() const { return socket_.isReady() && !link_.isIdentifying(); }
  const Request* reading() const { return reader_ ? reader_->reading() : nullptr; }
  uint16_t frameVersion() const { return address_.shared ? kBulkVersionShared : kBulkVersion; }

  void startConnecting();
  void identified(const BulkHeader& header);
  void checkSocket();
  bool replaceSocket(TimePoint now);
  bool leaveWrongLink(TimePoint now);
  void linkFailed(const std::string& reason);
  void socketFailed(int error);
  void keyProblem(const std::string& problem);
  void breakOff(const std::string& reason);
  void closeQuietly(const std::string& reason);
  void beginClosing();
  void tryClose();

  void tend(ChannelState& channel);
  void openChannel(ChannelState& channel);
  void greeted(ChannelState& channel, const BulkHeader& header);
  void helloDenied(ChannelState& channel);
  void sessionRefused(ChannelState& channel);
  void abandon(ChannelState& channel, const std::string& reason, bool expected = false);

  void armReceive();
  void streamEnded(const std::string& reason);
  bool takeReplies(size_t bytes);
  bool handleNotice(const BulkHeader& header);
  void handleReply(const ReplyHead& reply);
  void finishRead(Request& request, const ReplyHead& reply);
  void measureLink(const Request& request, uint32_t bytes);

  void watchReplicas();
  void failTaken(RequestList requests, int error);

  DataWorker& worker_;
  RequestRouter& router_;
  const OssAddress address_;
  const ConnectionName name_;
  std::atomic<bool> attentionWanted_{false}, reviewWanted_{false};

  SecureSocket socket_;
  LinkChoice link_;
  ChannelMux mux_;
  std::unique_ptr<ReplyReader> reader_;  // exists only with a socket
  ReplyRules rules_;
  ReplicaWatch watch_;

  Backoff backoff_;
  TimePoint connectBy_, lastUsed_;
  std::optional<TimePoint> wakeAt_;
  bool probeDue_ = false;
  bool complained_ = false, keyComplained_ = false;  // one log line per outage
};

}  // namespace trainfs::client
