#include "client/oss/borrowed_objects.h"

#include <algorithm>
#include <cstring>

#include "trainfs/protocol/loan.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::client {

BorrowedObjects::BorrowedObjects(SessionOf sessionOf, const ReplicaTable& replicas,
                                 const BulkKeys& keys)
    : sessionOf_(std::move(sessionOf)), replicas_(replicas), keys_(keys) {
  alarms_.stepWithin({});
}

void BorrowedObjects::setMap(const ClusterMap& map) {
  std::lock_guard lock(mutex_);
  for (auto& told : map.osts) {
    if (told.lost && osts_.erase(told.index) != 0) giveBackOf(told.index);
    if (told.ports.empty() || told.lost) continue;
    Ost& ost = osts_[told.index];
    auto workers = static_cast<uint32_t>(told.ports.size());
    if (ost.uuid == told.uuid && ost.workers == workers && ost.chainVersion == told.chainVersion)
      continue;
    ost = {.uuid = told.uuid, .workers = workers, .chainVersion = told.chainVersion};
    giveBackOf(told.index);
    lookAround_ = true;
  }
  if (lookAround_) alarms_.stepWithin({});
}

// mutex_ held.
void BorrowedObjects::giveBackOf(uint32_t ost) {
  ++returns_;
  std::erase_if(objects_, [=](auto& entry) { return entry.second.ost == ost; });
}

void BorrowedObjects::giveBack(uint16_t mdt) {
  std::lock_guard lock(mutex_);
  ++returns_;
  std::erase_if(objects_, [=](auto& entry) { return entry.first.inode.birthMdt() == mdt; });
}

size_t BorrowedObjects::ostsHere() const {
  const auto lock = mutex_.share();
  return std::ranges::count_if(osts_, [](auto& entry) { return entry.second.isHere; });
}

bool BorrowedObjects::isHere(ChainId chain) const {
  const auto lock = mutex_.share();
  return lends(chain);
}

// mutex_ held, if only shared.
std::optional<uint32_t> BorrowedObjects::localMember(ChainId chain) const {
  ReplicaTable::Serving serving{.count = 1, .osts = {chain.value}};
  if (isReplicated(chain)) serving = replicas_.serving(chain);
  for (uint32_t index : std::span(serving.osts).first(serving.count))
    if (auto ost = osts_.find(index); ost != osts_.end() && ost->second.isHere) return index;
  return std::nullopt;
}

// ---- reading ----

bool BorrowedObjects::read(const ObjectExtent& extent, std::span<std::byte> into, uint32_t* ost) {
  auto object = find(extent, ost);
  if (!object) return false;
  auto outcome = object->read(extent.objectOffsetBytes, into);
  if (outcome == BorrowedObject::Outcome::kChanged) forgetChanged(extent.object, *object);
  return outcome == BorrowedObject::Outcome::kRead;
}

std::shared_ptr<const BorrowedObject> BorrowedObjects::find(const ObjectExtent& extent,
                                                            uint32_t* ost) {
  {
    const auto lock = mutex_.share();
    auto found = objects_.find(extent.object);
    if (found != objects_.end() && found->second.object) {
      found->second.used.store(now(), std::memory_order_relaxed);
      if (ost != nullptr) *ost = found->second.ost;
      return found->second.object;
    }
    if (found != objects_.end() ? now() < found->second.askAgain
                                : extent.objectOffsetBytes < kLeastOffsetBytes)
      return nullptr;
    if (!lends(extent.chain)) return nullptr;
  }
  want(extent);
  return nullptr;
}

void BorrowedObjects::want(const ObjectExtent& extent) {
  std::lock_guard lock(mutex_);
  auto member = localMember(extent.chain);
  if (!member || wanted_.size() >= kWantedMax) return;
  Entry& entry = objects_[extent.object];
  if (entry.object || now() < entry.askAgain) return;  // another thread was faster
  entry.ost = *member;
  entry.chain = extent.chain;
  entry.askAgain = in(kIdleMax);  // by then it is answered, or given up
  wanted_.push_back(extent.object);
  alarms_.stepWithin({});
}

void BorrowedObjects::forgetChanged(const ObjectId& id, const BorrowedObject& object) {
  std::lock_guard lock(mutex_);
  auto found = objects_.find(id);
  if (found == objects_.end() || found->second.object.get() != &object) return;
  found->second.object = nullptr;
  found->second.askAgain = in(kAskAgain);
}

// ---- borrowing ----

void BorrowedObjects::step() {
  std::unique_lock lock(mutex_);
  bool look = std::exchange(lookAround_, false);
  std::optional<ObjectId> wanted;
  if (!look && !wanted_.empty()) {
    wanted = wanted_.front();
    wanted_.pop_front();
  }
  lock.unlock();
  auto now = Clock::now();
  if (now >= renewAt_) {
    renewLoans();
    renewAt_ = now + kRenewEvery;
  }
  if (look || now >= lookAt_) {
    lookAround();
    lookAt_ = now + kLookAround;
  }
  if (wanted) borrow(*wanted);
  if (now >= tidyAt_) {
    tidyUp();
    tidyAt_ = now + kTick;
  }
  lock.lock();
  if (lookAround_ || !wanted_.empty()) return alarms_.stepWithin({});
  alarms_.stepWithin((validities_.empty() ? tidyAt_ : std::min(tidyAt_, renewAt_)) - Clock::now());
}

void BorrowedObjects::lookAround() {
  std::map<uint32_t, Ost> osts;
  {
    const auto lock = mutex_.share();
    osts = osts_;
  }
  for (auto& [index, ost] : osts) {
    if (ost.isHere || ost.uuid.empty()) continue;
    if (!LoanConnection::open(keys_.keyring(), ost.uuid, 0, kAnswerMax)) continue;
    std::lock_guard lock(mutex_);
    if (osts_[index].uuid == ost.uuid) osts_[index].isHere = true;
  }
}

void BorrowedObjects::borrow(const ObjectId& id) {
  uint32_t index;
  ChainId chain;
  Ost ost;
  uint64_t returns;
  {
    const auto lock = mutex_.share();
    auto found = objects_.find(id);
    if (found == objects_.end()) return;  // given back meanwhile
    index = found->second.ost;
    chain = found->second.chain;
    ost = osts_[index];
    returns = returns_;
  }
  auto session = sessionOf_(id.inode.birthMdt());
  if (!session || !ost.isHere) return;
  uint32_t worker = workerOf(id, ost.workers);
  auto lender = lenderOf(index, ost.uuid, worker);
  if (!lender) return lost(index);
  LoanRequest request{
      .session = session->id.value, .epoch = session->epoch, .chainVersion = ost.chainVersion};
  std::memcpy(request.object, encodeObjectId(id).data(), sizeof request.object);
  // If it is missing, the read over the network fetches it for the next attempt.
  const auth::Grant grant = keys_.readGrantOf(id);
  std::shared_ptr<const BorrowedObject> object;
  if (isReplicated(chain)) {
    object = borrowReplica({index, chain.value}, worker, *lender, request, grant);
  } else {
    Loan loan;
    auto reply = lender->ask(request, std::nullopt, grant, loan);
    if (reply && reply->status == BulkStatus::kOk)
      object = std::make_shared<const BorrowedObject>(std::move(loan), lender->socket());
  }

  std::lock_guard lock(mutex_);
  auto found = objects_.find(id);
  if (found == objects_.end() || returns_ != returns) return;
  found->second.askAgain = in(kAskAgain);
  if (!object) return;
  found->second.used = now();
  found->second.object = std::move(object);
  makeRoom();
}

// Returns null if the OSS does not lend it.
std::shared_ptr<const BorrowedObject> BorrowedObjects::borrowReplica(
    LoanKey key, uint32_t worker, const LoanConnection& lender, LoanRequest request,
    auth::Grant grant) {
  request.chainVersion = replicas_.serving(ChainId{key.second}).epoch;
  Loan loan;
  const auto sentAt = BootClock::now();
  auto reply = lender.ask(request, ChainLoan{.chain = key.second}, grant, loan);
  if (!reply || reply->status == BulkStatus::kStaleChain) endLoans(key);
  if (!reply || reply->status != BulkStatus::kOk) return nullptr;

  auto validity = validities_[key].lock();
  if (validity && validity->epoch != request.chainVersion) {
    endLoans(key);
    validity = nullptr;
  }
  if (!validity) validities_[key] = validity = std::make_shared<LoanValidity>();
  validity->epoch = request.chainVersion;
  validity->mdt = SessionId{request.session}.mdt();
  validity->worker = worker;
  validity->until = sentAt + std::chrono::milliseconds(reply->validMilliseconds);
  return std::make_shared<const BorrowedObject>(std::move(loan), lender.socket(),
                                                std::move(validity));
}

void BorrowedObjects::renewLoans() {
  std::erase_if(validities_, [](const auto& entry) { return entry.second.expired(); });
  for (const auto& [key, shared] : std::map(validities_))
    if (auto validity = shared.lock(); validity && !renew(key, *validity)) endLoans(key);
}

bool BorrowedObjects::renew(LoanKey key, LoanValidity& validity) {
  auto session = sessionOf_(validity.mdt);
  auto lender = lenders_.find({key.first, validity.worker});
  if (!session || lender == lenders_.end() ||
      replicas_.serving(ChainId{key.second}).epoch != validity.epoch)
    return false;
  Loan none;
  const auto sentAt = BootClock::now();
  auto reply = lender->second.ask(
      {.session = session->id.value, .epoch = session->epoch, .chainVersion = validity.epoch},
      ChainLoan{.chain = key.second, .renewOnly = 1}, 0, none);
  if (!reply || reply->status != BulkStatus::kOk) return false;
  validity.until = sentAt + std::chrono::milliseconds(reply->validMilliseconds);
  return true;
}

void BorrowedObjects::endLoans(LoanKey key) {
  auto entry = validities_.extract(key);
  auto validity = entry ? entry.mapped().lock() : nullptr;
  if (!validity) return;
  validity->until = BootClock::time_point{};
  std::lock_guard lock(mutex_);
  std::erase_if(objects_, [=](const auto& item) {
    return item.second.object && LoanKey(item.second.ost, item.second.chain.value) == key;
  });
}

const LoanConnection* BorrowedObjects::lenderOf(uint32_t ost, const std::string& uuid,
                                                uint32_t worker) {
  auto known = lenders_.find({ost, worker});
  if (known != lenders_.end()) return &known->second;
  auto lender = LoanConnection::open(keys_.keyring(), uuid, worker, kAnswerMax);
  if (!lender) return nullptr;
  return &lenders_.emplace(std::pair(ost, worker), std::move(*lender)).first->second;
}

bool BorrowedObjects::isOutdated(const LoanConnection& lender) const {
  const auto& keyring = keys_.keyring();
  return keyring &&
         (keyring->isOutdated(lender.link()) || !keyring->refusal(lender.link()).empty());
}

void BorrowedObjects::lost(uint32_t ost) {
  std::lock_guard lock(mutex_);
  osts_[ost].isHere = false;
  giveBackOf(ost);
}

// What an OSS that has ended had lent; what was destroyed, and what nobody reads.
void BorrowedObjects::tidyUp() {
  const size_t closed = std::erase_if(lenders_, [this](auto& entry) {
    auto& [place, lender] = entry;
    if (isOutdated(lender)) lender.close();
    if (!isOver(**lender.socket())) return false;
    lost(place.first);
    return true;
  });
  std::lock_guard lock(mutex_);
  lookAround_ |= closed > 0;  // if only a key has changed, the OSS is still there
  auto idleSince = in(-kIdleMax);
  std::erase_if(objects_, [=, now = now()](auto& item) {
    auto& entry = item.second;
    if (!entry.object) return entry.askAgain < now;
    return entry.used < idleSince || entry.object->isDestroyed();
  });
}

// Those go that were read longest ago. mutex_ held.
void BorrowedObjects::makeRoom() {
  for (;;) {
    size_t objects = 0, blocks = 0;
    auto oldest = objects_.end();
    for (auto at = objects_.begin(); at != objects_.end(); ++at) {
      if (!at->second.object) continue;
      ++objects;
      blocks += at->second.object->blocks();
      if (oldest == objects_.end() || at->second.used < oldest->second.used) oldest = at;
    }
    if (objects <= 1 || (objects <= kObjectsMax && blocks <= kBlocksMax)) return;
    objects_.erase(oldest);
  }
}

}  // namespace trainfs::client
