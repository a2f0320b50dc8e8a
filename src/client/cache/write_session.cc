#include "client/cache/write_session.h"

#include "trainfs/protocol/bulk.h"

namespace trainfs::client {

bool WriteSession::beginConsentRequest() {
  if (hasConsent) return false;
  const MutexLock lock(mutex_);
  if (Clock::now() < nextConsentRequest_) return false;
  nextConsentRequest_ = Clock::time_point::max();
  return true;
}

void WriteSession::endConsentRequest(bool given) {
  hasConsent = given;
  const MutexLock lock(mutex_);
  nextConsentRequest_ = Clock::now() + std::chrono::seconds(1);
}

bool WriteSession::charge(std::span<const Charge> charges, size_t buffersMax) {
  const auto now = Clock::now();
  const MutexLock lock(mutex_);
  bool fits = true;
  for (const Charge& each : charges) {
    Chain& chain = chains_[each.chain];
    chain.chargedBytes += each.bytes;
    chain.buffers += each.buffers;
    fits = fits && now < chain.validUntil && chain.chargedBytes <= chain.limitBytes &&
           (each.buffers == 0 || chain.buffers <= buffersMax);
  }
  if (fits) return true;
  for (const Charge& each : charges) {
    Chain& chain = chains_[each.chain];
    chain.chargedBytes -= each.bytes;
    chain.buffers -= each.buffers;
  }
  return false;
}

void WriteSession::discharge(const Charge& charge) {
  const MutexLock lock(mutex_);
  Chain& chain = chains_[charge.chain];
  chain.dischargedBytes += charge.bytes;
  chain.buffers -= charge.buffers;
}

std::shared_ptr<WriteSession::Renewal> WriteSession::beginRenewal(std::span<WritePiece> pieces,
                                                                  uint64_t chargedBytes) {
  auto renewal = std::make_shared<Renewal>();
  renewal->grants.reserve(pieces.size());  // the pieces point into it
  const MutexLock lock(mutex_);
  for (WritePiece& piece : pieces) {
    const ChainId chain = piece.extent.chain;
    renewal->grants.push_back({chain, chains_[chain].dischargedBytes + chargedBytes});
    piece.spaceGrantBytes = &renewal->grants.back().bytes;
  }
  return renewal;
}

void WriteSession::endRenewal(const Renewal& renewal) {
  const MutexLock lock(mutex_);
  for (const auto& grant : renewal.grants) {
    Chain& chain = chains_[grant.chain];
    chain.limitBytes = grant.spentBytes + grant.bytes;
    chain.validUntil = renewal.sentAt + kSpaceGrantValidFor;
  }
}

}  // namespace trainfs::client
