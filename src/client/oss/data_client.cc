#include "client/oss/data_client.h"

#include <algorithm>
#include <optional>
#include <stdexcept>

#include "base/descriptor_limit.h"
#include "client/oss/borrowed_objects.h"
#include "client/oss/clone_run.h"
#include "client/oss/data_request.h"
#include "client/oss/parity/encoded_objects.h"
#include "client/oss/request_router.h"

namespace trainfs::client {

namespace {

constexpr size_t kConnectionsMax = 32768;
constexpr uint32_t kDataThreadsMax = 256;
// Of every sync of a whole encoded object, which has no unsynced changes.
constexpr uint64_t kEncodedVerifier = 1;

// Reads by itself what it can; cuts what else callers ask for into frames, for the router.
class RoutedDataClient final : public DataClient, private FragmentSource {
 public:
  explicit RoutedDataClient(const DataClientOptions& options)
      : router_(options), statistics_(options.statistics), encoded_(*this, options) {
    router_.start();
    if (options.localReads)
      borrowed_.emplace([this](uint16_t mdt) { return router_.session(mdt); }, router_.replicas(),
                        router_.keys());
  }
  ~RoutedDataClient() override { router_.stop(); }

  void setMap(ClusterMap map) override {
    for (FeatureLevel known = level_; known < map.featureLevel;)
      if (level_.compare_exchange_weak(known, map.featureLevel)) break;
    if (borrowed_) borrowed_->setMap(map);
    router_.setMap(map);
  }
  void setSession(SessionId session, uint32_t epoch) override {
    router_.setSession({session, epoch});
    if (borrowed_) borrowed_->giveBack(session.mdt());
  }
  FeatureLevel featureLevel() const override { return level_; }
  void sessionEnds() override { router_.sessionEnds(); }
  bool isSettled() const override { return router_.isSettled(); }
  bool isRemoved(InodeId inode) const override { return router_.isRemoved(inode); }
  void setRemoved(uint16_t mdt, std::vector<InodeId> inodes) override {
    router_.setRemoved(mdt, std::move(inodes));
    if (borrowed_) borrowed_->giveBack(mdt);
  }
  void onStaleSession(std::function<void()> callback) override {
    router_.onStaleSession(std::move(callback));
  }

  bool isDown(uint16_t mdt, ChainId chain) const override { return router_.isDown(mdt, chain); }
  std::vector<CopyPlace> servingCopies(uint16_t mdt, ChainId chain) const override {
    return router_.replicas().servingCopies(mdt, chain);
  }
  size_t localOsts() const override { return borrowed_ ? borrowed_->ostsHere() : 0; }
  bool isLocal(ChainId chain) const override { return borrowed_ && borrowed_->isHere(chain); }

  void read(std::vector<ReadPiece> pieces, Completion done, Unwanted unwanted) override {
    if (readLocally(pieces)) return done(Done{});
    if (EncodedObjects::isAmong(pieces))
      return encoded_.read(std::move(pieces), std::move(done), std::move(unwanted));
    sendRead(pieces, {}, std::move(done), std::move(unwanted));
  }

  void sendRead(const std::vector<ReadPiece>& pieces, FragmentAttempt attempt, Completion done,
                Unwanted unwanted) override {
    Plan plan(router_, BulkOp::kRead);
    plan.operation().attempt = attempt;
    plan.operation().unwanted = std::move(unwanted);
    plan.operation().done = std::move(done);
    for (const ReadPiece& piece : pieces) {
      plan.add(piece.extent,
               {.flags = piece.mustExist ? kExtentMustExist : 0,
                .data = piece.data.data(),
                .stripes = piece.stripes},
               piece.data.size());
    }
    plan.submit();
  }

  void write(std::vector<WritePiece> pieces, ChangeCompletion done, Unwanted unwanted,
             Misplaced misplaced) override {
    Plan plan(router_, BulkOp::kWrite, pieces.size(), std::move(done));
    plan.operation().unwanted = std::move(unwanted);
    plan.operation().misplaced = std::move(misplaced);
    for (const WritePiece& piece : pieces)
      plan.add(
          piece.extent,
          {.flags = (piece.keepReserve && level_ >= kLevelRelocation ? kExtentKeepReserve : 0) |
                    (piece.isGranted ? kExtentSpaceGranted : 0) |
                    (piece.isDurable ? kExtentDurable : 0) |
                    (piece.spaceGrantBytes != nullptr ? kExtentWantsSpace : 0),
           .data = const_cast<std::byte*>(piece.data.data()),
           .spaceGrantBytes = piece.spaceGrantBytes},
          piece.data.size());
    plan.submit();
  }

  void withdraw() override {
    router_.withdraw();
    encoded_.withdraw();
  }

  void punchUnless(Misplaced misplaced, std::vector<ObjectExtent> extents,
                   ChangeCompletion done) override {
    Plan plan(router_, BulkOp::kPunch, extents.size(), std::move(done));
    plan.operation().misplaced = std::move(misplaced);
    for (const ObjectExtent& extent : extents) plan.add(extent, {}, extent.lengthBytes);
    plan.submit();
  }

  void checksums(std::vector<SearchPiece> pieces, ChecksumCompletion done,
                 Unwanted unwanted) override {
    if (EncodedObjects::isAmong(pieces))
      return encoded_.checksums(std::move(pieces), std::move(done), std::move(unwanted));
    sendChecksums(pieces, {}, std::move(done), std::move(unwanted));
  }

  void sendChecksums(const std::vector<SearchPiece>& pieces, FragmentAttempt attempt,
                     ChecksumCompletion done, Unwanted unwanted) override {
    Plan plan(router_, BulkOp::kChecksums);
    plan.operation().attempt = attempt;
    plan.operation().checksumsDone = std::move(done);
    plan.operation().unwanted = std::move(unwanted);
    if (level_ < kLevelRelocation) plan.fail(EOPNOTSUPP);
    for (const SearchPiece& piece : pieces) plan.addBlocks(piece);
    plan.submit();
  }

  void clone(std::vector<ClonePiece> pieces, ChangeCompletion done, Unwanted unwanted,
             Misplaced misplaced) override {
    int error = level_ >= kLevelOwnedSnapshots ? 0 : EOPNOTSUPP;
    for (const ClonePiece& piece : pieces) {
      // A request belongs to the session with one MDT.
      if (piece.source.inode.birthMdt() != piece.target.inode.birthMdt()) error = EOPNOTSUPP;
      if (isParityGroup(piece.chain)) error = EOPNOTSUPP;
      if (piece.source == piece.target) error = EINVAL;
    }
    if (error != 0 || pieces.empty()) {
      Plan plan(router_, BulkOp::kClone, 0, std::move(done));
      plan.fail(error);
      return plan.submit();
    }
    auto send = [this, unwanted, misplaced](BulkOp op, const ClonePiece& piece,
                                            uint64_t offsetBytes, CloneRun::Replied replied) {
      Plan plan(router_, op);
      plan.operation().unwanted = unwanted;
      plan.operation().misplaced = misplaced;
      plan.addCloneRequest(op, piece, offsetBytes, std::move(replied));
      if (mayHaveChanged(unwanted)) plan.fail(EINTR);
      plan.submit();
    };
    std::make_shared<CloneRun>(std::move(pieces), std::move(send), std::move(done))->start();
  }

  void sync(std::vector<ObjectRef> objects, ChangeCompletion done) override {
    Plan plan(router_, BulkOp::kSync, objects.size(), std::move(done));
    for (const ObjectRef& object : objects) plan.addObject(object);
    plan.submit();
  }

  void fencePredecessor(std::vector<ObjectRef> objects, std::function<void()> done) override {
    // Only a move writes fragments, and no process continues the move of another.
    std::erase_if(objects, [](const ObjectRef& each) { return isParityGroup(each.chain); });
    router_.fence(objects, std::move(done));
  }

  bool timesOutChanges() const override { return router_.isSoft(); }

  void stat(std::vector<ObjectRef> objects, StatCompletion done) override {
    if (EncodedObjects::isAmong(objects))
      return encoded_.stat(std::move(objects), false, std::move(done));
    sendStat(objects, false, {}, std::move(done));
  }

  void evict(std::vector<ObjectRef> objects, StatCompletion done) override {
    if (EncodedObjects::isAmong(objects))
      return encoded_.stat(std::move(objects), true, std::move(done));
    sendStat(objects, true, {}, std::move(done));
  }

  void seek(std::vector<SearchPiece> pieces, Sought sought, SeekCompletion done) override {
    if (EncodedObjects::isAmong(pieces))
      return encoded_.seek(std::move(pieces), sought, std::move(done));
    sendSeek(pieces, sought, {}, std::move(done));
  }

  void sendSeek(const std::vector<SearchPiece>& pieces, Sought sought, FragmentAttempt attempt,
                SeekCompletion done) override {
    Plan plan(router_, sought == Sought::kData ? BulkOp::kSeekData : BulkOp::kSeekHole);
    plan.operation().attempt = attempt;
    plan.operation().seekDone = std::move(done);
    plan.operation().found.resize(pieces.size());
    for (const SearchPiece& piece : pieces) plan.addPlace(piece);
    plan.submit();
  }

 private:
  // A probe is a read of its own, so that no caller waits for a member that may still be silent.
  GroupState groupState(const ObjectRef& whole) override {
    const uint16_t mdt = whole.object.inode.birthMdt();
    if (!router_.hasChain(mdt, whole.chain)) return {};  // the router waits for the row
    uint32_t probes = 0;
    const GroupState state = router_.replicas().groupState(mdt, whole.chain, probes);
    for (uint32_t fragment = 0; probes >> fragment != 0; ++fragment) {
      if ((probes >> fragment & 1) == 0) continue;
      const auto page = std::make_shared<std::vector<std::byte>>(4 * kKiB);
      const ObjectExtent extent{fragmentId(whole.object, fragment), whole.chain, 0, page->size()};
      sendRead({{.extent = extent, .data = *page, .mustExist = true}}, 1, [page](Status) {}, {});
    }
    return state;
  }

  void after(std::chrono::milliseconds delay, Completion done, Unwanted unwanted) override {
    router_.after(delay, std::move(done), std::move(unwanted));
  }

  void sendStat(const std::vector<ObjectRef>& objects, bool evicts, FragmentAttempt attempt,
                StatCompletion done) override {
    Plan plan(router_, BulkOp::kStat);
    plan.operation().attempt = attempt;
    plan.operation().statDone = std::move(done);
    plan.operation().evicts = evicts;
    plan.operation().figures.resize(objects.size());
    for (const ObjectRef& object : objects) plan.addObject(object);
    plan.submit();
  }

  // Takes out what it has read. True: that was all.
  bool readLocally(std::vector<ReadPiece>& pieces) {
    if (!borrowed_ || pieces.empty()) return false;
    uint64_t bytes = 0;
    std::erase_if(pieces, [&](const ReadPiece& piece) {
      // No stripes: the caller wants the replica of one particular OST, which a loan may not be.
      if (piece.stripes == 0 || isParityGroup(piece.extent.chain)) return false;
      if (!router_.hasChain(piece.extent.object.inode.birthMdt(), piece.extent.chain)) return false;
      uint32_t ost = 0;
      if (piece.data.size() != piece.extent.lengthBytes ||
          !borrowed_->read(piece.extent, piece.data, &ost))
        return false;
      if (statistics_ != nullptr) statistics_->byOst.addLocalRead(ost, piece.data.size());
      bytes += piece.data.size();
      return true;
    });
    if (statistics_ != nullptr && bytes > 0) {
      statistics_->bytesReadLocally += bytes;
      statistics_->bytesNodeLocal += bytes;
    }
    return pieces.empty();
  }

  // One call under construction.
  class Plan {
   public:
    Plan(RequestRouter& router, BulkOp op)
        : router_(router),
          op_(op),
          operation_(std::make_unique<DataOperation>()),
          planner_(router, operation_.get(), op, router.frameBytes()) {}
    Plan(RequestRouter& router, BulkOp op, size_t pieces, ChangeCompletion done)
        : Plan(router, op) {
      operation_->changeDone = std::move(done);
      operation_->verifiers.resize(pieces);
    }
    DataOperation& operation() { return *operation_; }

    // `memoryBytes` of memory for the extent: anything but its length is a bug of the caller.
    void add(const ObjectExtent& extent, Slice slice, uint64_t memoryBytes) {
      slice.piece = pieces_++;
      bool valid = extent.lengthBytes == memoryBytes && extent.objectOffsetBytes <= kFileBytesMax &&
                   extent.lengthBytes <= kFileBytesMax - extent.objectOffsetBytes;
      if (!valid) error_ = EINVAL;
      if (!valid || extent.lengthBytes == 0 || !admits(extent.object, extent.chain)) return;
      if (isParityGroup(extent.chain) && op_ != BulkOp::kWrite) slice.flags |= kExtentMustExist;
      slice.object = extent.object;
      slice.offsetBytes = extent.objectOffsetBytes;
      planner_.add(extent.chain, extent.lengthBytes, slice);
    }
    void addObject(const ObjectRef& object) {
      if (op_ == BulkOp::kSync && isWholeEncoded(object.object, object.chain)) {
        operation_->verifiers[pieces_++] = kEncodedVerifier;
        return;
      }
      if (!admits(object.object, object.chain)) return;
      planner_.add(object.chain, 0, {.object = object.object, .piece = pieces_++});
    }
    void addPlace(const SearchPiece& piece) {
      if (!admits(piece.extent.object, piece.extent.chain)) return;
      const bool mustExist = piece.mustExist || isParityGroup(piece.extent.chain);
      planner_.add(piece.extent.chain, 0,
                   {.object = piece.extent.object,
                    .offsetBytes = piece.extent.objectOffsetBytes,
                    .flags = mustExist ? kExtentMustExist : 0,
                    .piece = pieces_++});
    }
    void addBlocks(const SearchPiece& piece) {
      constexpr uint64_t kBytesMax = uint64_t{kExtentsPerOperation} * kChecksumFrameBytes;
      const ObjectExtent& extent = piece.extent;
      if (extent.objectOffsetBytes % kBlockBytes != 0) fail(EINVAL);
      if (extent.lengthBytes > kBytesMax - checksumBytes_) fail(EFBIG);
      if (error_ != 0) return;
      checksumBytes_ += extent.lengthBytes;
      operation_->checksums.emplace_back(blockPieces(0, extent.lengthBytes));
      operation_->firstBlocks.push_back(extent.objectOffsetBytes / kBlockBytes);
      add(extent, {.flags = piece.mustExist ? kExtentMustExist : 0}, extent.lengthBytes);
    }
    // See CloneRun::Send. It is the only request of the plan.
    void addCloneRequest(BulkOp op, const ClonePiece& piece, uint64_t offsetBytes,
                         CloneRun::Replied replied) {
      operation_->verifiers.resize(1);
      operation_->found.resize(1);
      operation_->changeDone = [replied = std::move(replied),
                                next = operation_->found.data()](Result<Verifiers> verifiers) {
        if (!verifiers) return replied(verifiers.error());
        replied(CloneRun::Reply{verifiers->front(), *next});
      };
      if (op == BulkOp::kSync) return addObject({piece.source, piece.chain});
      planner_.add(piece.chain, 0, {.object = piece.target, .offsetBytes = offsetBytes});
      planner_.add(piece.chain, 0, {.object = piece.source, .flags = kExtentSource});
    }
    void fail(int error) { error_ = error; }

    void submit() {
      if (error_ == 0 && planner_.isTooLarge()) error_ = EFBIG;
      RequestList requests = error_ == 0 ? planner_.finish() : RequestList();
      if (requests.empty()) return router_.completeSoon(operation_.release(), error_);
      router_.submit(operation_.release(), std::move(requests));
    }

   private:
    // Only fragments of a parity group are sent, and they cannot be punched.
    bool admits(const ObjectId& object, ChainId chain) {
      if (!isParityGroup(chain)) return true;
      const auto fragment = fragmentOf(object);
      if (!fragment || op_ == BulkOp::kPunch)
        fail(EROFS);
      else if (*fragment >= codeOf(chain).fragments())
        fail(EINVAL);
      return error_ == 0;
    }

    RequestRouter& router_;
    const BulkOp op_;
    std::unique_ptr<DataOperation> operation_;
    FramePlanner planner_;
    uint32_t pieces_ = 0;
    uint64_t checksumBytes_ = 0;
    int error_ = 0;
  };

  RequestRouter router_;
  Statistics* const statistics_;
  EncodedObjects encoded_;
  std::atomic<FeatureLevel> level_{0};
  std::optional<BorrowedObjects> borrowed_;  // none: switched off
};

}  // namespace

std::unique_ptr<DataClient> DataClient::create(const DataClientOptions& options) {
  DataClientOptions checked = options;
  checked.workers = std::clamp(options.workers, 1u, 16u);
  checked.threads = std::min(options.threads, kDataThreadsMax);
  checked.lanesPerWorker = std::clamp(options.lanesPerWorker, 1u, 8u);
  checked.inFlightPerConnection = std::clamp(options.inFlightPerConnection, 1u, 1024u);
  // The other half of the descriptors is for short-circuit reads, the MDSs and FUSE.
  if (options.connectionsMax == 0)
    checked.connectionsMax = std::clamp<size_t>(raiseDescriptorLimit() / 2, 16, kConnectionsMax);
  return std::make_unique<RoutedDataClient>(checked);
}

}  // namespace trainfs::client
