#include "mds/cluster/map/map_publisher.h"

#include <capnp/orphan.h>

#include <algorithm>
#include <cstring>

#include "mds/replica/net/wire.h"
#include "striping/layout_record.h"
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
// Or after this many bytes, so that large updates leave before more are copied.
constexpr size_t kUpdateBytesPerTurn = size_t{1} << 20;
// Looking for changes in so many entries of a partial map counts as one more update.
constexpr size_t kInterestEntriesPerUpdate = 256;
// A map with no more than this is sent whole, and so are these OSTs of a partial one.
constexpr size_t kSmallMapOstsMax = 64, kSmallMapChainsMax = 256;
constexpr size_t kEncodedChangesMax = 64;
constexpr size_t kSharedChangesBytesMin = 16 * 1024;
// A copy is freed when it has been sent, but a pin lasts as long as its connection. So only an
// encoding that more replies than this need is pinned.
constexpr size_t kCopiedRepliesMax = 32;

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
  auto interest = firstInterest(request);
  if (interest)
    fillPartialUpdate(interest->takeChanges(history_, 0).value_or(MapChanges{}), true,
                      reply.initMapUpdate());
  else if (request.getTakesMapUpdates())
    fillUpdate({.addresses = history_.findDigest(request.getMapDigest()).value_or(0),
                .chains = history_.findChainDigest(request.getChainDigest()).value_or(0)},
               reply.initMapUpdate(), &pin);
  else
    reply.setMap(wholeMap());
  const uint64_t chainDigest = history_.map().chains.empty() ? request.getChainDigest() : 0;
  subscribers_[session.value] =
      std::make_shared<Subscriber>(Subscriber{.session = session,
                                              .callback = request.getCallback(),
                                              .takesUpdates = request.getTakesMapUpdates(),
                                              .version = history_.map().version,
                                              .checked = history_.map().version,
                                              .chainDigest = chainDigest,
                                              .interest = std::move(interest)});
}

// The OSTs of the client's node give it its rack and its short-circuit reads.
std::optional<MapInterest> MapPublisher::firstInterest(rpc::SessionRequest::Reader request) const {
  const ClusterMap& map = history_.map();
  const bool hasFewOsts = map.osts.size() <= kSmallMapOstsMax;
  if (!request.getTakesMapUpdates() || !request.getTakesPartialMap() ||
      request.getUsedChains().size() > MapInterest::kEntriesMax ||
      (hasFewOsts && map.chains.size() <= kSmallMapChainsMax))
    return std::nullopt;
  MapInterest interest;
  for (const uint32_t id : request.getUsedChains()) interest.add(id);
  const std::string_view node = text(request.getNode());
  for (const OstAddress& ost : map.osts)
    if (hasFewOsts || (!node.empty() && ost.node == node)) interest.add(ost.index);
  if (interest.isTooLarge()) return std::nullopt;
  return interest;
}

bool MapPublisher::hasPartialMap(SessionId session) const {
  const auto found = subscribers_.find(session.value);
  return found != subscribers_.end() && found->second->interest;
}

void MapPublisher::useLayout(SessionId session, std::string_view layoutRecord) {
  if (layoutRecord.empty() || !hasPartialMap(session)) return;
  const auto layout = striping::decodeLayout(layoutRecord);
  if (!layout) return;
  for (const Component& component : layout->components)
    for (const ChainId chain : component.chains) useChain(session, chain);
}

void MapPublisher::useChain(SessionId session, ChainId chain) {
  const auto found = subscribers_.find(session.value);
  if (found == subscribers_.end()) return;
  if (auto& interest = found->second->interest) interest->add(chain.value);
}

void MapPublisher::sendUsed(SessionId session) {
  const auto found = subscribers_.find(session.value);
  if (found == subscribers_.end()) return;
  if (const auto& interest = found->second->interest; interest && interest->hasUnsent())
    update(found->second);
}

void MapPublisher::setPaused(SessionId session, bool isPaused) {
  const auto found = subscribers_.find(session.value);
  if (found == subscribers_.end()) return;
  found->second->isPaused = isPaused;
  if (!isPaused) update(found->second);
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
  copiedBytes_ = 0;
  for (auto at = subscribers_.begin(); at != subscribers_.end();) {
    auto [session, subscriber] = *at++;
    if (subscriber->busy || subscriber->isPaused || subscriber->checked == history_.map().version)
      continue;
    sent +=
        1 + (subscriber->interest ? subscriber->interest->size() / kInterestEntriesPerUpdate : 0);
    update(subscriber);
    if (sent < kUpdatesPerTurn && copiedBytes_ < kUpdateBytesPerTurn) continue;
    sent = copiedBytes_ = 0;
    co_await timer_.afterDelay(1 * kj::MILLISECONDS);
    at = subscribers_.upper_bound(session);
  }
}

void MapPublisher::update(const std::shared_ptr<Subscriber>& subscriber) {
  if (subscriber->busy) return;
  auto& interest = subscriber->interest;
  if (interest && interest->isTooLarge()) {
    interest.reset();
    subscriber->version = subscriber->checked = 0;
  }
  if (!interest) {
    if (subscriber->version != history_.map().version) tasks_.add(push(subscriber, std::nullopt));
  } else if (auto changes = interest->takeChanges(history_, subscriber->checked)) {
    tasks_.add(push(subscriber, std::move(changes)));
  } else {
    subscriber->checked = history_.map().version;
  }
}

kj::Promise<void> MapPublisher::push(std::shared_ptr<Subscriber> subscriber,
                                     std::optional<MapChanges> partial) {
  const uint64_t version = history_.map().version;
  const bool whole = !subscriber->takesUpdates || subscriber->version == 0;
  subscriber->busy = true;
  try {
    co_await send(*subscriber, partial);
    subscriber->version = subscriber->checked = version;
  } catch (const kj::Exception& exception) {
    // The client gets the map when it resumes; this subscriber stays busy.
    if (exception.getType() == kj::Exception::Type::DISCONNECTED) co_return;
    spdlog::warn("session {} did not accept version {} of the cluster map: {}",
                 subscriber->session.value, version, words(exception));
    subscriber->version = subscriber->checked = 0;
  }
  subscriber->busy = false;
  sendUsed(subscriber->session);
  // A whole map that was refused is sent again only after the next change.
  if (version != history_.map().version || (subscriber->version == 0 && !whole)) publish();
}

kj::Promise<void> MapPublisher::send(Subscriber& subscriber,
                                     const std::optional<MapChanges>& partial) {
  if (!subscriber.takesUpdates) {
    auto request = subscriber.callback.mapChangedRequest();
    request.setMap(wholeMap());
    return request.send().ignoreResult();
  }
  auto request = subscriber.callback.mapUpdatedRequest(capnp::MessageSize{32, 0});
  auto update = request.initUpdate();
  update.setBase(subscriber.version);
  Base base{subscriber.version, subscriber.version, subscriber.version};
  if (subscriber.chainDigest != 0 && !history_.map().chains.empty()) {
    const auto held = history_.findChainDigest(std::exchange(subscriber.chainDigest, 0));
    if (held && subscriber.version != 0) base.chains = *held;
  }
  if (partial)
    fillPartialUpdate(*partial, subscriber.version == 0, update);
  else
    fillUpdate(base, update);
  return request.send().ignoreResult();
}

void MapPublisher::fillPartialUpdate(const MapChanges& changes, bool whole,
                                     rpc::MapUpdate::Builder out) const {
  out.setVersion(history_.map().version);
  out.setDigest(history_.digest());
  out.setWhole(whole);
  out.setPartial(true);
  out.setOstCount(history_.map().osts.size());
  const auto bytes = encodeMapChanges(changes);
  out.setChanges(bytes.asPtr().asConst());
}

void MapPublisher::fillUpdate(Base base, rpc::MapUpdate::Builder out, Pin* pin) {
  dropStaleEncodings();
  auto found = encodedChanges_.find(base);
  if (found == encodedChanges_.end()) {
    if (encodedChanges_.size() >= kEncodedChangesMax) encodedChanges_.clear();
    const auto changes = history_.changes(base.addresses, base.chains, base.rest);
    auto encoded = std::make_shared<Encoded>(encodeMapChanges(changes));
    found = encodedChanges_.emplace(base, std::move(encoded)).first;
  }
  out.setVersion(history_.map().version);
  out.setDigest(history_.digest());
  out.setChainDigest(history_.chainDigest());
  out.setWhole(base.addresses == 0);
  const auto& encoded = found->second;
  // When all clients mount at once, a copy of the whole map for each would take hundreds of MiB.
  // The same holds for the chains when they all resume.
  const bool isLarge = base.addresses == 0 || encoded->bytes.size() >= kSharedChangesBytesMin;
  if (isLarge && pin != nullptr && *pin == nullptr && ++encoded->replies > kCopiedRepliesMax) {
    *pin = encoded;
    auto orphanage = capnp::Orphanage::getForMessageContaining(out);
    out.adoptChanges(orphanage.referenceExternalData(encoded->bytes));
  } else {
    out.setChanges(encoded->bytes);
    copiedBytes_ += encoded->bytes.size();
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
