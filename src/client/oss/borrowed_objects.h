// Objects of OSTs on this machine that are read without their OSS (protocol/loan.h,
// docs/formats/loan.md). A thread borrows what is read from more than a little, and gives it back
// when nobody reads it any more. Whatever is not at hand is the OSS's to answer: nobody waits here.
#pragma once

#include <atomic>
#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>

#include "client/base/alarms.h"
#include "client/base/striped_mutex.h"
#include "client/oss/borrowed_object.h"
#include "client/oss/data_client.h"
#include "client/oss/request_router.h"
#include "client/transport/loan_connection.h"
#include "trainfs/protocol/cluster_map.h"
#include "trainfs/types.h"

namespace trainfs::client {

class BorrowedObjects {
 public:
  using SessionOf = std::function<std::optional<Session>(uint16_t mdt)>;
  BorrowedObjects(SessionOf sessionOf, const ReplicaTable& replicas, const BulkKeys& keys);

  // ---- any thread ----
  void setMap(const ClusterMap& map);
  // All of that MDT's files: what the OSTs knew of this client, or it of them, has changed.
  void giveBack(uint16_t mdt);
  // True: it is read, and verified. False: the OSS is to be asked; `into` may hold anything.
  // `ost` receives the lender's index.
  bool read(const ObjectExtent& extent, std::span<std::byte> into, uint32_t* ost = nullptr);
  // How many OSTs were found on this machine.
  size_t ostsHere() const;
  bool isHere(ChainId chain) const;

 private:
  using Clock = std::chrono::steady_clock;
  struct Ost {
    std::string uuid;
    uint32_t workers = 0, chainVersion = 0;
    bool isHere = false;
  };
  struct Entry {
    uint32_t ost = 0;
    ChainId chain;
    std::shared_ptr<const BorrowedObject> object;  // null: not lent, or not yet
    std::atomic<Clock::rep> used{0};
    Clock::rep askAgain = 0;  // if there is none
  };
  // What is read from the first MiB only is not worth the question.
  static constexpr uint64_t kLeastOffsetBytes = kMiB;
  static constexpr size_t kObjectsMax = 1024;     // and as many descriptors
  static constexpr size_t kBlocksMax = 8 * kMiB;  // whose sums are kept: of 512 GiB
  static constexpr size_t kWantedMax = 256;
  static constexpr std::chrono::seconds kTick{1};
  static constexpr std::chrono::seconds kIdleMax{10};    // then it is given back
  static constexpr std::chrono::seconds kAskAgain{1};    // for what has changed, or was refused
  static constexpr std::chrono::seconds kLookAround{5};  // for OSTs that have come to be here
  static constexpr std::chrono::seconds kAnswerMax{1};
  static constexpr std::chrono::milliseconds kRenewEvery{250};  // loans of replicas

  static Clock::rep now() { return Clock::now().time_since_epoch().count(); }
  static Clock::rep in(Clock::duration time) { return now() + time.count(); }

  std::optional<uint32_t> localMember(ChainId chain) const;
  bool lends(ChainId chain) const { return localMember(chain).has_value(); }
  std::shared_ptr<const BorrowedObject> find(const ObjectExtent& extent, uint32_t* ost);
  void want(const ObjectExtent& extent);
  void forgetChanged(const ObjectId& id, const BorrowedObject& object);

  // The thread's.
  void step();
  void borrow(const ObjectId& id);
  using LoanKey = std::pair<uint32_t, uint32_t>;  // OST, chain
  std::shared_ptr<const BorrowedObject> borrowReplica(
      LoanKey key, uint32_t worker, const LoanConnection& lender, LoanRequest request,
      auth::Grant grant);
  void renewLoans();
  bool renew(LoanKey key, LoanValidity& validity);
  void endLoans(LoanKey key);
  void lookAround();
  // Null: nobody lends there.
  const LoanConnection* lenderOf(uint32_t ost, const std::string& uuid, uint32_t worker);
  bool isOutdated(const LoanConnection& lender) const;
  void lost(uint32_t ost);  // it is not here any more
  void tidyUp();
  void giveBackOf(uint32_t ost);
  void makeRoom();

  const SessionOf sessionOf_;
  const ReplicaTable& replicas_;
  const BulkKeys& keys_;
  mutable StripedMutex mutex_;  // guards what follows, down to the blank line
  std::unordered_map<ObjectId, Entry> objects_;
  std::map<uint32_t, Ost> osts_;  // by index
  std::deque<ObjectId> wanted_;
  uint64_t returns_ = 0;  // counts giveBack()
  bool lookAround_ = false;

  // The thread's, by OST and worker; what came over them shares them.
  std::map<std::pair<uint32_t, uint32_t>, LoanConnection> lenders_;
  // The thread's. An entry is renewed for as long as a borrowed replica shares it.
  std::map<LoanKey, std::weak_ptr<LoanValidity>> validities_;
  Clock::time_point renewAt_, lookAt_, tidyAt_;  // the thread's
  Alarms alarms_{nullptr, [this] { step(); }};   // last, so that the thread ends first
};

}  // namespace trainfs::client
