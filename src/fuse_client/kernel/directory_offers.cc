#include "fuse_client/kernel/directory_offers.h"

#include <algorithm>
#include <random>

namespace trainfs::client {

uint64_t DirectoryOffers::add(InodeId directory) {
  std::random_device random;
  const uint64_t secret = (uint64_t{random()} << 32) | random() | 1;
  const MutexLock lock(mutex_);
  if (offers_.size() == kOffersMax) offers_.pop_back();
  offers_.push_front({secret, directory});
  return secret;
}

bool DirectoryOffers::allowChanges(uint64_t secret, InodeId directory) {
  const MutexLock lock(mutex_);
  const auto offer = std::ranges::find(offers_, secret, &Offer::secret);
  if (offer == offers_.end() || offer->directory != directory) return false;
  offer->allowsChanges = true;
  return true;
}

InodeId DirectoryOffers::find(uint64_t secret, bool forChanges) {
  const MutexLock lock(mutex_);
  const auto offer = std::ranges::find(offers_, secret, &Offer::secret);
  const bool isValid = offer != offers_.end() && (offer->allowsChanges || !forChanges);
  return isValid ? offer->directory : kNoInode;
}

bool DirectoryOffers::allowTrashChanges(uint64_t secret, InodeId directory) {
  const MutexLock lock(mutex_);
  const auto offer = std::ranges::find(offers_, secret, &Offer::secret);
  if (offer == offers_.end() || offer->directory != directory) return false;
  offer->allowsTrashChanges = true;
  return true;
}

bool DirectoryOffers::allowsTrashChanges(uint64_t secret, InodeId directory) {
  const MutexLock lock(mutex_);
  const auto offer = std::ranges::find(offers_, secret, &Offer::secret);
  return offer != offers_.end() && offer->directory == directory && offer->allowsTrashChanges;
}

}  // namespace trainfs::client
