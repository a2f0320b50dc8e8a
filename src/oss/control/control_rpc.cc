#include "oss/control/control_rpc.h"

#include <kj/async.h>
#include <kj/debug.h>

#include <algorithm>
#include <cstring>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>

#include "oss/chain/marks.h"
#include "oss/disk/set_aside.h"
#include "oss/store/object_list.h"
#include "process/host_counters.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/space.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

using Figures = ObjectStore::Figures;
using Cuts = std::vector<DataWorker::Cut>;
using Statuses = std::vector<Status>;

// What another thread returns. It passes under a mutex of ours: the thread sanitizer knows nothing
// of kj's.
template <typename T>
class Outcome {
 public:
  // That thread gets `outcome` and calls settle(), once; the promise resolves here.
  static kj::Promise<T> of(const std::function<void(std::shared_ptr<Outcome>)>& start) {
    auto ready = kj::newPromiseAndCrossThreadFulfiller<void>();
    auto outcome = std::make_shared<Outcome>();
    outcome->fulfiller_ = kj::mv(ready.fulfiller);
    start(outcome);
    return ready.promise.then([outcome] {
      std::lock_guard lock(outcome->mutex_);
      return *std::move(outcome->value_);
    });
  }
  void settle(T value) {
    {
      std::lock_guard lock(mutex_);
      value_ = std::move(value);
    }
    fulfiller_->fulfill();
  }

 private:
  std::mutex mutex_;
  std::optional<T> value_;
  kj::Own<kj::CrossThreadPromiseFulfiller<void>> fulfiller_;
};

// Runs a task on a worker's thread.
template <typename T>
kj::Promise<T> runOn(WorkerThread& worker, WorkerThread::Start<T> start) {
  return Outcome<T>::of([&](auto outcome) {
    worker.run<T>(std::move(start), [outcome](T value) { outcome->settle(std::move(value)); });
  });
}

ObjectId decodeObject(capnp::Data::Reader data) {
  KJ_REQUIRE(data.size() == kObjectIdBytes, "an object ID must be 16 bytes long", data.size());
  return decodeObjectId(data.begin());
}

std::vector<ObjectId> decodeObjects(capnp::List<capnp::Data>::Reader list) {
  std::vector<ObjectId> objects;
  objects.reserve(list.size());
  for (auto data : list) objects.push_back(decodeObject(data));
  return objects;
}

Task<bool> fenceOn(DataWorker& worker, std::shared_ptr<const FencedEpochs> sessions) {
  co_await worker.fence(std::move(sessions));
  co_return true;
}

Task<int> setAsideOn(DataWorker& worker, uint32_t ost, std::vector<ObjectId> objects) {
  using namespace std::chrono;
  std::vector<std::string> files;
  for (const auto& object : objects) files.push_back(worker.store(ost).pathOf(object));
  return worker.store(ost).disk().call([target = worker.ost(ost).directory, files] {
    const int error = setAside(target, files, floor<seconds>(system_clock::now()));
    if (error == 0 && !files.empty())
      spdlog::info("keeping {} removed objects in {}{} for {} days", files.size(), target,
                   kSetAsideDirectory, kSetAsideFor.count());
    return error;
  });
}

using Chain = std::optional<ChainRef>;

template <typename Params>
Chain chainIn(Params params) {
  if (!isReplicated({params.getChain()})) return std::nullopt;
  return ChainRef{{params.getChain()}, params.getEpoch()};
}

// Figures of an object by its place in the MDS's list.
using Found = std::vector<std::pair<size_t, Result<Figures>>>;
using Wanted = std::vector<std::pair<size_t, ObjectId>>;

Task<Found> statOn(DataWorker& worker, uint32_t ost, Wanted wanted, Chain chain) {
  Found found;
  for (auto& [place, object] : wanted) {
    auto stat = fragmentOf(object) ? worker.groups(ost).describe(chain, object)
                : chain            ? worker.replicas(ost).stat(chain->chain, object)
                                   : worker.store(ost).stat(object);
    found.emplace_back(place, co_await stat);
    if (found.back().second.errnoOrZero() == EAGAIN) break;  // the whole call fails
  }
  co_return found;
}

struct KnownChains {
  std::vector<uint32_t> stored, damaged;
  bool hasLostRecords = false;
};

Task<Result<KnownChains>> chainsOn(DataWorker& worker, uint32_t ost) {
  ObjectIndex& index = *worker.ost(ost).index;
  ObjectIndex::Reader reader(index);
  const auto stored = ChainMarks::chainsWith(Mark::kObject, reader);
  if (!stored) co_return stored.error();
  const auto damaged = ChainMarks::chainsWith(Mark::kDamaged, reader);
  if (!damaged) co_return damaged.error();
  KnownChains known;
  for (const ChainId chain : *stored) known.stored.push_back(chain.value);
  for (const ChainId chain : *damaged) known.damaged.push_back(chain.value);
  known.hasLostRecords = index.hasLostRecords();
  co_return known;
}

// Of this server's state, not of the object's.
bool mayPass(Errno error) {
  const int code = error.code();
  return code == EMFILE || code == ENFILE || code == ENOMEM || code == EAGAIN || code == ESTALE;
}

class OssControlServer final : public rpc::OssControl::Server {
 public:
  OssControlServer(uint32_t number, Ost& ost, uint16_t mdt, SessionTable& sessions,
                   Workers workers, Scrubber& scrubber)
      : ost_(number),
        lease_(ost.leases[mdt]),
        grantEra_(ost.grantEras[mdt]),
        disk_(ost.disk),
        directory_(ost.directory),
        sessions_(sessions),
        workers_(workers),
        scrubber_(scrubber) {}

 protected:
  kj::Promise<void> destroy(DestroyContext context) override {
    requireWorkingDisk();
    std::vector<std::vector<ObjectId>> byWorker(workers_.size());
    for (auto& object : decodeObjects(context.getParams().getObjects()))
      byWorker[workerOf(object, workers_.size())].push_back(object);
    auto chain = chainIn(context.getParams());
    auto admission = lease_.admission();
    if (context.getParams().getSetAside()) {
      for (int error : co_await runOnAll<int>(&setAsideOn, byWorker))
        KJ_REQUIRE(error == 0, "some objects could not be set aside", strerror(error));
    }
    for (auto& part : co_await runOnAll<Status>(&DataWorker::destroy, byWorker, chain, admission))
      KJ_REQUIRE(part.ok(), "some objects could not be destroyed", strerror(part.errnoOrZero()));
  }

  kj::Promise<void> recreate(RecreateContext context) override {
    std::vector<Cuts> byWorker(workers_.size());
    for (auto each : context.getParams().getObjects()) {
      auto object = decodeObject(each.getObject());
      byWorker[workerOf(object, workers_.size())].push_back({object, each.getSizeBytes()});
    }
    for (auto& part : co_await runOnAll<Status>(&DataWorker::recreate, byWorker))
      KJ_REQUIRE(part.ok(), "some objects could not be recorded", strerror(part.errnoOrZero()));
  }

  kj::Promise<void> stat(StatContext context) override {
    if (disk_.changes > 0) requireWorkingDisk();
    auto objects = decodeObjects(context.getParams().getObjects());
    std::vector<Wanted> byWorker(workers_.size());
    for (size_t i = 0; i < objects.size(); ++i)
      byWorker[workerOf(objects[i], workers_.size())].emplace_back(i, objects[i]);
    auto parts = co_await runOnAll<Found>(&statOn, byWorker, chainIn(context.getParams()));
    auto results = context.getResults().initResults(objects.size());
    for (auto& part : parts) {
      for (auto& [place, figures] : part) {
        auto out = results[place];
        if (!figures) {
          KJ_REQUIRE(!mayPass(figures.error()), "temporarily unable to stat an object",
                     objectIdHex(objects[place]).c_str(), strerror(figures.error().code()));
          out.setError(figures.error().code());
          continue;
        }
        out.setExists(figures->exists);
        out.setLost(figures->lost);
        out.setUnsealed(figures->unsealed);
        out.setSizeBytes(figures->sizeBytes);
        out.setUsedBytes(figures->usedBytes);
        out.setMtimeSeconds(figures->mtime.seconds);
        out.setMtimeNanoseconds(figures->mtime.nanoseconds);
      }
    }
  }

  kj::Promise<void> fence(FenceContext context) override {
    auto params = context.getParams();
    return fenceAll({{params.getSession(), params.getEpoch()}});
  }

  kj::Promise<void> fenceMany(FenceManyContext context) override {
    auto list = context.getParams().getSessions();
    KJ_REQUIRE(list.size() <= rpc::SESSIONS_PER_CALL_MAX, "too many sessions in one request",
               list.size());
    FencedEpochs fenced;
    for (auto each : list) {
      auto& epoch = fenced[each.getSession()];
      epoch = std::max(epoch, each.getEpoch());
    }
    return fenceAll(std::move(fenced));
  }

  kj::Promise<void> setGrantEra(SetGrantEraContext context) override {
    grantEra_.announce(context.getParams().getEra());
    return kj::READY_NOW;
  }

  kj::Promise<void> space(SpaceContext context) override {
    const auto found = spaceOf(directory_);
    KJ_REQUIRE(found.ok(), "statvfs failed", strerror(found.errnoOrZero()));
    encodeSpace(*found, context.getResults().initStats());
    return kj::READY_NOW;
  }

  kj::Promise<void> listChains(ListChainsContext context) override {
    // The index may wait for the disk, so a worker reads it.
    const auto known = co_await runOn<Result<KnownChains>>(
        *workers_.front(), [ost = ost_](DataWorker& worker) { return chainsOn(worker, ost); });
    KJ_REQUIRE(known.ok(), "cannot read the object index");
    auto results = context.getResults();
    results.setStored(kj::arrayPtr(known->stored.data(), known->stored.size()));
    results.setDamaged(kj::arrayPtr(known->damaged.data(), known->damaged.size()));
    results.setHasLostRecords(known->hasLostRecords);
  }

  kj::Promise<void> truncate(TruncateContext context) override {
    requireWorkingDisk();
    auto admission = lease_.admission();  // what comes later is not the caller's
    KJ_REQUIRE(admission.holds(), "the lease of this OST has expired");
    auto list = context.getParams().getCuts();
    auto chain = chainIn(context.getParams());
    std::vector<Cuts> byWorker(workers_.size());
    std::vector<std::vector<uint32_t>> places(workers_.size());  // in that list
    for (uint32_t i = 0; i < list.size(); ++i) {
      auto object = decodeObject(list[i].getObject());
      uint32_t worker = workerOf(object, workers_.size());
      byWorker[worker].push_back({object, list[i].getSizeBytes()});
      places[worker].push_back(i);
    }
    auto parts = co_await runOnAll<Statuses>(&DataWorker::truncate, byWorker, admission, chain);
    auto errors = context.getResults().initErrors(list.size());
    for (size_t worker = 0; worker < parts.size(); ++worker) {
      for (size_t i = 0; i < parts[worker].size(); ++i) {
        auto& status = parts[worker][i];
        KJ_REQUIRE(status.ok() || !mayPass(status.error()),
                   "temporarily unable to truncate an object",
                   objectIdHex(byWorker[worker][i].object).c_str(), strerror(status.errnoOrZero()));
        errors.set(places[worker][i], status.errnoOrZero());
      }
    }
  }

  kj::Promise<void> startScrub(StartScrubContext) override {
    scrubber_.start();
    return kj::READY_NOW;
  }

  kj::Promise<void> statistics(StatisticsContext context) override {
    std::string text;
    appendSince(text, workers_.front()->statistics().since);
    appendCounter(text, "connections.refused", connectionStats(workers_).refused);
    // The timers of several workers have the same names.
    for (auto& worker : workers_)
      for (auto& [op, name] : kBulkOpNames)
        appendTimer(text, std::string("request.") + name,
                    worker->statistics().osts[ost_][static_cast<size_t>(op)].timer);
    text += recentHostCounters() + readDiskCounters(directory_);
    context.getResults().setText(text.c_str());
    return kj::READY_NOW;
  }

  kj::Promise<void> list(ListContext context) override {
    if (std::exchange(listing_, true))
      kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "an object listing is already in progress"));
    KJ_DEFER(listing_ = false);
    auto place = context.getParams().getPlace();
    auto list = co_await Outcome<Result<ObjectList>>::of([&](auto outcome) {
      lister_ = std::jthread([directory = directory_, place, outcome] {
        outcome->settle(listObjects(directory, place));
      });
    });
    KJ_REQUIRE(list.ok(), "cannot list the objects", strerror(list.errnoOrZero()));
    auto results = context.getResults();
    results.setNext(list->next);
    auto objects = results.initObjects(list->objects.size());
    for (size_t i = 0; i < list->objects.size(); ++i) {
      auto id = encodeObjectId(list->objects[i]);
      objects.set(i, kj::arrayPtr(id.data(), id.size()));
    }
  }

 private:
  void requireWorkingDisk() const { KJ_REQUIRE(!disk_.failed, "the disk of this OST has failed"); }

  // Runs task(worker, ost, part, arguments...) on each worker, with the part that is that worker's.
  template <typename T>
  kj::Promise<kj::Array<T>> runOnAll(auto task, const auto& parts, auto... arguments) {
    auto calls = kj::heapArrayBuilder<kj::Promise<T>>(workers_.size());
    for (size_t i = 0; i < workers_.size(); ++i)
      calls.add(runOn<T>(*workers_[i], [=, ost = ost_, part = parts[i]](DataWorker& worker) {
        return std::invoke(task, worker, ost, part, arguments...);
      }));
    return kj::joinPromises(calls.finish());
  }

  kj::Promise<void> fenceAll(FencedEpochs epochs) {
    auto fenced = std::make_shared<const FencedEpochs>(std::move(epochs));
    auto level = fenced->size() == 1 ? spdlog::level::info : spdlog::level::debug;
    if (fenced->size() > 1) spdlog::info("{} sessions are fenced", fenced->size());
    for (auto [session, epoch] : *fenced) {
      spdlog::log(level, "session {:x} is fenced up to epoch {}", session, epoch);
      sessions_.fence({session}, epoch);
    }
    auto calls = kj::heapArrayBuilder<kj::Promise<bool>>(workers_.size());
    for (auto& worker : workers_)
      calls.add(runOn<bool>(*worker, [=](DataWorker& worker) { return fenceOn(worker, fenced); }));
    co_await kj::joinPromises(calls.finish());
  }

  const uint32_t ost_;
  const Lease& lease_;
  KnownGrantEra& grantEra_;
  const DiskState& disk_;
  const std::string directory_;
  SessionTable& sessions_;
  const Workers workers_;
  Scrubber& scrubber_;
  bool listing_ = false;
  std::jthread lister_;
};

}  // namespace

rpc::OssControl::Client makeOssControl(uint32_t number, Ost& ost, uint16_t mdt,
                                       SessionTable& sessions, Workers workers,
                                       Scrubber& scrubber) {
  return kj::heap<OssControlServer>(number, ost, mdt, sessions, workers, scrubber);
}

}  // namespace trainfs::oss
