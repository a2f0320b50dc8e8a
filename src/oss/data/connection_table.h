// The connections of a data worker, ordered so that the longest idle one is found at once, and
// their channels by session. Belongs to the worker's reactor.
#pragma once

#include <chrono>
#include <cstdint>
#include <list>
#include <memory>
#include <unordered_map>
#include <vector>

#include "oss/loop/reactor.h"
#include "trainfs/types.h"

namespace trainfs::oss {

class Channel;
class Connection;

class ConnectionTable {
 public:
  using Instant = std::chrono::steady_clock::time_point;
  struct Entry {
    std::unique_ptr<Connection> connection;
    bool idle = true;
    Instant idleSince;
  };
  using Place = std::list<Entry>::iterator;

  explicit ConnectionTable(Reactor& reactor);
  ~ConnectionTable();

  // Starts the connection. It reports its state through the place that it is given.
  void add(std::unique_ptr<Connection> connection);
  void setIdle(Place place, bool idle);
  void remove(Place place);  // destroys the connection
  size_t size() const { return idle_.size() + busy_.size(); }

  // Closes the longest idle connection, if it has been idle for at least that long.
  bool closeLongestIdle(std::chrono::milliseconds idleFor);
  // `visit` may close the connection.
  template <typename Visit>
  void forEach(Visit visit) {
    for (auto* entries : {&busy_, &idle_})
      for (auto next = entries->begin(); next != entries->end();) visit(*(next++)->connection);
  }

  // A channel is listed from its hello until its last request has ended.
  void enter(Channel& channel);
  void leave(Channel& channel);
  // A channel of the session has closed, or a closed one has finished executing.
  void changed(SessionId session);
  void changedAll();

  // Closes the older channels of the same session and lane, and waits until they execute nothing
  // or `channel` is closed itself.
  Task<> replaceOlder(Channel& channel);
  // Closes the channels of a session up to an epoch. True if one of them still executes a request.
  bool closeFenced(SessionId session, uint32_t epoch);
  Task<> awaitFenced(SessionId session, uint32_t epoch);

 private:
  struct SessionChannels {
    explicit SessionChannels(Reactor& reactor) : changed(reactor) {}
    std::vector<Channel*> channels;
    Event changed;  // pulses
  };

  Reactor& reactor_;
  std::unordered_map<uint64_t, SessionChannels> sessions_;
  std::list<Entry> idle_, busy_;  // idle_: longest idle first
};

}  // namespace trainfs::oss
