#include "oss/data/connection_table.h"

#include <utility>

#include "oss/data/channel.h"
#include "oss/data/connection.h"

namespace trainfs::oss {

ConnectionTable::ConnectionTable(Reactor& reactor) : reactor_(reactor) {}

ConnectionTable::~ConnectionTable() = default;

void ConnectionTable::add(std::unique_ptr<Connection> connection) {
  auto place = idle_.insert(
      idle_.end(), {.connection = std::move(connection), .idleSince = Instant::clock::now()});
  spawn(place->connection->run(place));
}

void ConnectionTable::setIdle(Place place, bool idle) {
  if (place->idle == idle) return;
  auto& to = idle ? idle_ : busy_;
  to.splice(to.end(), idle ? busy_ : idle_, place);
  place->idle = idle;
  if (idle) place->idleSince = Instant::clock::now();
}

void ConnectionTable::remove(Place place) {
  (place->idle ? idle_ : busy_).erase(place);
}

bool ConnectionTable::closeLongestIdle(std::chrono::milliseconds idleFor) {
  if (idle_.empty() || Instant::clock::now() - idle_.front().idleSince < idleFor) return false;
  idle_.front().connection->closeIdle();
  return true;
}

void ConnectionTable::enter(Channel& channel) {
  sessions_.try_emplace(channel.session().value, reactor_)
      .first->second.channels.push_back(&channel);
}

void ConnectionTable::leave(Channel& channel) {
  auto found = sessions_.find(channel.session().value);
  std::erase(found->second.channels, &channel);
  found->second.changed.pulse();  // so no coroutine waits for an event that is destroyed
  if (found->second.channels.empty()) sessions_.erase(found);
}

void ConnectionTable::changed(SessionId session) {
  sessions_.at(session.value).changed.pulse();
}

void ConnectionTable::changedAll() {
  for (auto& [id, session] : sessions_) session.changed.pulse();
}

Task<> ConnectionTable::replaceOlder(Channel& channel) {
  auto& session = sessions_.at(channel.session().value);
  while (!channel.closed()) {
    bool busy = false;
    for (Channel* other : session.channels) {
      if (!channel.replaces(*other)) continue;
      other->replaceBy(channel);
      busy |= other->executes();
    }
    if (!busy) co_return;
    co_await session.changed;
  }
}

bool ConnectionTable::closeFenced(SessionId session, uint32_t epoch) {
  auto found = sessions_.find(session.value);
  if (found == sessions_.end()) return false;
  bool busy = false;
  for (Channel* channel : found->second.channels) {
    if (channel->epoch() > epoch) continue;
    channel->fence();
    busy |= channel->executes();
  }
  return busy;
}

Task<> ConnectionTable::awaitFenced(SessionId session, uint32_t epoch) {
  while (closeFenced(session, epoch)) co_await sessions_.at(session.value).changed;
}

}  // namespace trainfs::oss
