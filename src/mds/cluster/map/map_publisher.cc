#include "mds/cluster/map/map_publisher.h"

#include <capnp/orphan.h>

#include <algorithm>
#include <cstring>

#include "mds/replica/net/wire.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

namespace {

// The pause after a round grows with the number of clients, so that a burst of changes takes a
// small share of the event loop. A few clients need no pause.
constexpr size_t kUnpacedSubscribersMax = 16;
constexpr kj::Duration kRoundPausePerSubscriber = 100 * kj::MICROSECONDS;
constexpr kj::Duration kRoundPauseMax = 2 * kj::SECONDS;
// A round lets the event loop poll its connections after this many updates.
constexpr size_t kUpdatesPerTurn = 256;
constexpr size_t kEncodedChangesMax = 64;
constexpr size_t kSharedChangesBytesMin = 16 * 1024;

}  // namespace

MapPublisher::Encoded::Encoded(kj::ArrayPtr<const kj::byte> changes)
    : words(kj::heapArray<capnp::word>((changes.size() / sizeof(capnp::word)) + 1)),
      bytes(words.asBytes().begin(), changes.size()) {
  auto all = words.asBytes();
  std::memset(all.begin(), 0, all.size());
  std::memcpy(all.begin(), changes.begin(), changes.size());
}

void MapPublisher::subscribe(SessionId session, rpc::SessionRequest::Reader request,
                             rpc::SessionOpened::Builder reply, Pin& pin) {
  if (request.getTakesMapUpdates())
    fillUpdate(Base::kAddresses, history_.findDigest(request.getMapDigest()).value_or(0),
               reply.initMapUpdate(), &pin);
  else
    reply.setMap(wholeMap());
  subscribers_[session.value] =
      std::make_shared<Subscriber>(Subscriber{.session = session,
                                              .callback = request.getCallback(),
                                              .takesUpdates = request.getTakesMapUpdates(),
                                              .version = history_.map().version});
}

void MapPublisher::setPaused(SessionId session, bool isPaused) {
  const auto found = subscribers_.find(session.value);
  if (found == subscribers_.end()) return;
  const auto& subscriber = found->second;
  subscriber->isPaused = isPaused;
  if (!isPaused && !subscriber->busy && subscriber->version != history_.map().version)
    tasks_.add(push(subscriber));
}

void MapPublisher::publish() {
  roundWanted_ = true;
  work_.notify();
}

kj::Promise<void> MapPublisher::run() {
  for (;;) {
    while (!roundWanted_) co_await work_.wait();
    roundWanted_ = false;
    co_await sendRound();
    auto count = static_cast<int64_t>(subscribers_.size());
    if (subscribers_.size() > kUnpacedSubscribersMax)
      co_await timer_.afterDelay(std::min(count * kRoundPausePerSubscriber, kRoundPauseMax));
  }
}

kj::Promise<void> MapPublisher::sendRound() {
  size_t sent = 0;
  for (auto at = subscribers_.begin(); at != subscribers_.end();) {
    auto [session, subscriber] = *at++;
    if (subscriber->isPaused) continue;
    if (subscriber->busy || subscriber->version == history_.map().version) continue;
    tasks_.add(push(subscriber));
    if (++sent % kUpdatesPerTurn != 0) continue;
    co_await timer_.afterDelay(1 * kj::MILLISECONDS);
    at = subscribers_.upper_bound(session);
  }
}

kj::Promise<void> MapPublisher::push(std::shared_ptr<Subscriber> subscriber) {
  const uint64_t version = history_.map().version;
  const bool whole = !subscriber->takesUpdates || subscriber->version == 0;
  subscriber->busy = true;
  try {
    co_await send(*subscriber);
    subscriber->version = version;
  } catch (const kj::Exception& exception) {
    // The client gets the map when it resumes; this subscriber stays busy.
    if (exception.getType() == kj::Exception::Type::DISCONNECTED) co_return;
    spdlog::warn("session {} did not accept version {} of the cluster map: {}",
                 subscriber->session.value, version, words(exception));
    subscriber->version = 0;
  }
  subscriber->busy = false;
  // A whole map that was refused is sent again only after the next change.
  if (version != history_.map().version || (subscriber->version == 0 && !whole)) publish();
}

kj::Promise<void> MapPublisher::send(Subscriber& subscriber) {
  if (!subscriber.takesUpdates) {
    auto request = subscriber.callback.mapChangedRequest();
    request.setMap(wholeMap());
    return request.send().ignoreResult();
  }
  auto request = subscriber.callback.mapUpdatedRequest(capnp::MessageSize{32, 0});
  auto update = request.initUpdate();
  update.setBase(subscriber.version);
  fillUpdate(Base::kVersion, subscriber.version, update);
  return request.send().ignoreResult();
}

void MapPublisher::fillUpdate(Base base, uint64_t version, rpc::MapUpdate::Builder out, Pin* pin) {
  dropStaleEncodings();
  auto found = encodedChanges_.find({base, version});
  if (found == encodedChanges_.end()) {
    if (encodedChanges_.size() >= kEncodedChangesMax) encodedChanges_.clear();
    auto changes = base == Base::kVersion ? history_.changesSince(version)
                                          : history_.changesSinceAddresses(version);
    auto encoded = std::make_shared<const Encoded>(encodeMapChanges(changes));
    found = encodedChanges_.emplace(std::pair(base, version), std::move(encoded)).first;
  }
  out.setVersion(history_.map().version);
  out.setDigest(history_.digest());
  out.setWhole(version == 0);
  const auto& encoded = found->second;
  // When all clients mount at once, a copy of the whole map for each would take hundreds of MiB.
  // The same holds for the chains when they all resume.
  const bool isLarge = version == 0 || encoded->bytes.size() >= kSharedChangesBytesMin;
  if (isLarge && pin != nullptr && *pin == nullptr) {
    *pin = encoded;
    auto orphanage = capnp::Orphanage::getForMessageContaining(out);
    out.adoptChanges(orphanage.referenceExternalData(encoded->bytes));
  } else {
    out.setChanges(encoded->bytes);
  }
}

rpc::ClusterMap::Reader MapPublisher::wholeMap() {
  dropStaleEncodings();
  if (encodedMap_.get() == nullptr) {
    encodedMap_ = kj::heap<capnp::MallocMessageBuilder>();
    encode(history_.map(), encodedMap_->initRoot<rpc::ClusterMap>());
  }
  return encodedMap_->getRoot<rpc::ClusterMap>().asReader();
}

void MapPublisher::dropStaleEncodings() {
  if (std::exchange(encodedVersion_, history_.map().version) == history_.map().version) return;
  encodedChanges_.clear();
  encodedMap_ = nullptr;
}

}  // namespace trainfs::mds
