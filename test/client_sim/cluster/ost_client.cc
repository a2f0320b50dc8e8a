#include "client_sim/cluster/ost_client.h"

#include <cstring>

namespace trainfs::client_sim {
namespace {

using namespace client;

// The simulated files have one object, so each request has one piece.
template <typename Piece>
Piece onlyPiece(const std::vector<Piece>& pieces) {
  if (pieces.size() != 1) fail("a request to the OSTs has %zu pieces", pieces.size());
  return pieces.front();
}

class OstClient final : public DataClient {
 public:
  OstClient(MountFacts& mount, Host& process) : mount_(mount), process_(process) {}

  void setMap(ClusterMap map) override {
    for (const auto& ost : map.osts) mdts_.at(map.mdt).isDown.at(ost.index) = !ost.active;
    level_ = std::max(level_, map.featureLevel);
  }
  FeatureLevel featureLevel() const override { return level_; }
  void setSession(SessionId session, uint32_t epoch) override {
    trace("n%d: session %lx", mount_.node, session.value);
    auto& known = mount_.sessions.at(session.mdt());
    if (known.id.value != 0 && known.id != session) {
      count("session-replaced");
      known.replacedAt = mount_.troubleAt = moment();
    }
    known.id = session;
    known.epoch = epoch;
    mdts_.at(session.mdt()).hasSession = true;
  }
  void setRemoved(uint16_t mdt, std::vector<InodeId> inodes) override {
    mdts_.at(mdt).removed = std::move(inodes);
  }
  bool isRemoved(InodeId inode) const override {
    return std::ranges::count(mdts_.at(inode.birthMdt()).removed, inode) != 0;
  }
  void onStaleSession(std::function<void()> callback) override { onStale_ = std::move(callback); }
  bool isDown(uint16_t mdt, ChainId chain) const override {
    return mdts_.at(mdt).isDown.at(chain.value);
  }
  size_t localOsts() const override { return 0; }
  bool isLocal(ChainId) const override { return false; }
  void withdraw() override {}  // each request notices that at its next attempt

  void read(std::vector<ReadPiece> pieces, Completion done, Unwanted unwanted) override {
    const ReadPiece piece = pieces.back();
    pieces.pop_back();
    if (!pieces.empty())  // of several small files
      done = [=, this](Status status) { status ? read(pieces, done, unwanted) : done(status); };
    const auto serve = [piece](Ost& ost) {
      std::ranges::fill(piece.data, std::byte{0});
      const auto found = ost.objects.find(piece.extent.object);
      if (found == ost.objects.end()) return piece.mustExist ? EIO : 0;
      const std::string& bytes = found->second.bytes;
      bytes.copy(reinterpret_cast<char*>(piece.data.data()), piece.data.size(),
                 std::min(piece.extent.objectOffsetBytes, bytes.size()));
      return 0;
    };
    start({{piece.extent.object, piece.extent.chain}, serve, std::move(done), std::move(unwanted)});
  }

  void write(std::vector<WritePiece> pieces, ChangeCompletion done, Unwanted unwanted,
             Misplaced misplaced) override {
    const WritePiece piece = onlyPiece(pieces);
    const std::string data(reinterpret_cast<const char*>(piece.data.data()), piece.data.size());
    const auto serve = [this, extent = piece.extent, data](Ost& ost) {
      const bool refuses = std::exchange(mount_.refusesNextWrite, false);
      trace("ost: n%d writes %zu bytes of %lx at %lu%s", mount_.node, data.size(),
            extent.object.inode.value, extent.objectOffsetBytes, refuses ? ": refused" : "");
      if (refuses) {
        count("refused-write");
        mount_.troubleAt = std::max(mount_.troubleAt, moment());
        return EIO;
      }
      auto& [bytes, modifiedAt] = ost.objects[extent.object];
      bytes.resize(std::max(bytes.size(), extent.objectOffsetBytes + data.size()));
      bytes.replace(extent.objectOffsetBytes, data.size(), data);
      modifiedAt = wallTime();
      return 0;
    };
    if (piece.isDurable) count("durable-write");
    auto finish = [grant = piece.spaceGrantBytes, done = std::move(done)](Status status) {
      if (!status) return done(status.error());
      if (grant != nullptr) *grant = chance(95) ? 32 * kMiB : 0;
      done(Verifiers{1});
    };
    start({{piece.extent.object, piece.extent.chain},
           serve,
           std::move(finish),
           std::move(unwanted),
           std::move(misplaced)});
  }

  void stat(std::vector<ObjectRef> objects, StatCompletion done) override {
    const ObjectRef target = onlyPiece(objects);
    const auto figures = std::make_shared<ObjectFigures>();
    const auto serve = [target, figures](Ost& ost) {
      if (const auto found = ost.objects.find(target.object); found != ost.objects.end())
        *figures = {true, found->second.bytes.size(), kAllocationBytes};
      return 0;
    };
    auto finish = [figures, done = std::move(done)](Status status) {
      if (!status) return done(status.error());
      done(std::vector{*figures});
    };
    start({target, serve, std::move(finish)});
  }

  void sync(std::vector<ObjectRef> objects, ChangeCompletion done) override {
    stat(objects, [done = std::move(done)](const Result<std::vector<ObjectFigures>>& figures) {
      if (!figures) return done(figures.error());
      done(Verifiers{figures->front().exists ? 1U : 0U});
    });
  }

  void fencePredecessor(std::vector<ObjectRef> objects, std::function<void()> done) override {
    after(std::max(mount_.lastArrival - now(), 0ns) + 1ns, process_, [=, this] {
      if (objects.empty()) return done();
      stat(objects, [done](const auto&) { done(); });
    });
  }

  void punchUnless(Misplaced, std::vector<ObjectExtent>, ChangeCompletion) override {
    fail("the model of the OSTs cannot punch");
  }
  void seek(std::vector<SearchPiece>, Sought, SeekCompletion) override {
    fail("the model of the OSTs cannot seek");
  }

 private:
  struct Request {
    ObjectRef target;
    std::function<int(Ost&)> serve;
    Completion done;
    Unwanted unwanted = {};
    Misplaced misplaced = {};
    Moment number = moment();
    Duration pause = 10ms;
  };
  using RequestPtr = std::shared_ptr<Request>;
  struct Mdt {
    bool hasSession = false;
    SessionId stale;
    std::array<bool, 2> isDown{};
    std::vector<InodeId> removed;
  };

  void start(Request request) { send(std::make_shared<Request>(std::move(request))); }

  void send(const RequestPtr& request) {
    const InodeId inode = request->target.object.inode;
    if (mayHaveChanged(request->unwanted)) return reply(request, EINTR);
    if (isRemoved(inode) || (request->misplaced && *request->misplaced)) return reply(request, EIO);
    if (!mdts_.at(inode.birthMdt()).hasSession) return retry(request);
    const Duration arrival = std::max(now(), mount_.ostsCutUntil) + latency();
    mount_.lastArrival = std::max(mount_.lastArrival, arrival);
    after(arrival - now(), [=, this, session = mount_.sessions.at(inode.birthMdt())] {
      Ost& ost = mount_.cluster.osts.at(request->target.chain.value);
      const auto admission = ost.admit(session.id, session.epoch);
      if (admission == Ost::Admission::kServed) return reply(request, request->serve(ost));
      if (admission == Ost::Admission::kFenced) noteFenced(session.id);
      retry(request);
    });
  }

  void noteFenced(SessionId session) {
    count("fenced-request");
    if (std::exchange(mdts_.at(session.mdt()).stale, session) != session)
      after(latency(), process_, onStale_);
  }

  void retry(const RequestPtr& request) {
    request->pause = std::min<Duration>(2 * request->pause, 500ms);
    after(upTo(request->pause), process_, [=, this] { send(request); });
  }

  void reply(const RequestPtr& request, int error) {
    after(latency(), process_, [=, this] {
      if (std::exchange(lastReplied_, request->number) > request->number) count("reordered-reply");
      request->done(error == 0 ? Status(Done{}) : Status(Errno(error)));
    });
  }

  MountFacts& mount_;
  Host& process_;
  std::array<Mdt, kSimulatedMdtsMax> mdts_;
  FeatureLevel level_ = 0;
  Action onStale_;
  Moment lastReplied_ = 0;
};

}  // namespace

std::unique_ptr<client::DataClient> makeOstClient(MountFacts& mount, Host& process) {
  return std::make_unique<OstClient>(mount, process);
}

}  // namespace trainfs::client_sim
