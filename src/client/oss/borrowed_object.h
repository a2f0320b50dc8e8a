// An object of an OSS on this machine, read without it: its file, and the sums of its blocks as
// they were when it was lent. What the file holds now is taken only if it still has those sums. So
// whatever was done to the object since, a read brings what the OSS would have answered, or
// nothing. And nothing once the OSS has ended: others may then have what the object is now.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

#include "client/base/boot_clock.h"
#include "trainfs/protocol/loan.h"

namespace trainfs::client {

// How long the replicas that one OST has lent in one epoch of a chain may be read. After that the
// OST may have left the chain, and its old data would still match its old checksums.
struct LoanValidity {
  uint32_t epoch = 0;
  uint16_t mdt = 0;     // whose session renews it
  uint32_t worker = 0;  // of the OSS; renews it
  std::atomic<BootClock::time_point> until{};
  bool hasExpired() const { return BootClock::now() >= until.load(); }
};

class BorrowedObject {
 public:
  // `lender`: the connection that it came over. `validity`: null for a single copy.
  BorrowedObject(Loan loan, std::shared_ptr<const Descriptor> lender,
                 std::shared_ptr<const LoanValidity> validity = nullptr)
      : loan_(std::move(loan)), lender_(std::move(lender)), validity_(std::move(validity)) {}

  enum class Outcome : uint8_t {
    kRead,
    kNotInMemory,  // the machine's page cache; who has the disk reads it better
    kChanged,      // or damaged, or the OSS has ended
    kExpired,      // a replica whose loan has not been renewed
  };
  // Any thread; does not wait. Unless it is read, `into` may hold anything. Zeros are behind its
  // end.
  Outcome read(uint64_t offsetBytes, std::span<std::byte> into) const;

  // The OSS has ended, see above.
  bool isForfeit() const { return isOver(**lender_); }
  // It was destroyed: its space is free only when this is gone.
  bool isDestroyed() const;
  size_t blocks() const { return loan_.sums.size(); }

 private:
  size_t wholeBlocks(uint64_t offsetBytes, size_t bytes) const;
  Outcome readBlocks(uint64_t offsetBytes, std::span<std::byte> into) const;

  const Loan loan_;
  const std::shared_ptr<const Descriptor> lender_;
  const std::shared_ptr<const LoanValidity> validity_;
};

}  // namespace trainfs::client
