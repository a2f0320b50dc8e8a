#include "client/mds/mds_client.h"

#include <kj/async-unix.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <condition_variable>
#include <future>
#include <mutex>
#include <thread>

#include "client/base/gathering.h"
#include "client/base/grant_table.h"
#include "client/dirops/async_dirops.h"
#include "client/mds/calls/mds_grants.h"
#include "client/mds/calls/mds_lock_call.h"
#include "client/mds/calls/mds_releases.h"
#include "client/mds/mds_mutation.h"
#include "client/mds/mds_question.h"
#include "client/mds/mds_sessions.h"
#include "client/mds/mds_wire.h"
#include "client/mds/striped_directories.h"
#include "striping/directory_stripes.h"
#include "trainfs/base/exception_words.h"

namespace trainfs::client {

namespace {

constexpr auto kGatheringTime = 10 * kj::MILLISECONDS;

using enum MdsCallKind;

// The inodes whose local changes a mutation has to follow.
std::vector<InodeId> inodesOf(const Operation& operation) {
  std::vector<InodeId> inodes;
  std::visit(
      [&](auto& op) {
        if constexpr (requires { op.inode; }) inodes.push_back(op.inode);
        if constexpr (requires { op.parent; }) inodes.push_back(op.parent);
        if constexpr (requires { op.newParent; }) inodes.push_back(op.newParent);
        if constexpr (requires { op.files; })
          for (auto& file : op.files) inodes.push_back(file.inode);
      },
      operation);
  return inodes;
}

// Where a question goes, and whose local changes it has to follow: an inode's, an entry's or none.
struct Route {
  Route(uint16_t mdt, InodeId inode = kNoInode, std::string_view name = {})
      : mdt(mdt), inode(inode), name(name) {}
  Route(InodeId inode) : Route(inode.birthMdt(), inode) {}

  uint16_t mdt;
  InodeId inode;
  std::string_view name;
};

class KjMdsClient final : public MdsClient, private kj::TaskSet::ErrorHandler {
 public:
  KjMdsClient(MdsClientOptions options, MdsEvents& events)
      : options_(std::move(options)),
        events_(events),
        lockWaits_(RecordFile::firstNumber(options_.records)) {
    if (options_.grants)
      options_.grants->setSource([this](InodeId file, Answer<auth::Grant> answer) {
        grants_.fetch(inbox_, file, std::move(answer));
      });
    if (!options_.asyncDirops) return;
    const auto later = [this](auto delay, std::function<void()> function) {
      inbox_.post([this, delay, function = std::move(function)] {
        alarms_->add(timer_->afterDelay(delay.count() * kj::MILLISECONDS).then(kj::cp(function)));
      });
    };
    dirops_.emplace(inbox_, events_, later, options_.records);
  }

  ~KjMdsClient() noexcept override {
    stop();
    if (options_.grants) options_.grants->setSource(nullptr);
  }

  void start() override {
    thread_ = std::thread([this] { run(); });
  }

  void stop() override {
    inbox_.post([this] { stop_->fulfill(); });
    if (thread_.joinable()) thread_.join();
  }

  void freeze() override {
    std::promise<void> frozen;
    const auto done = frozen.get_future();
    inbox_.post([frozen = std::make_shared<std::promise<void>>(std::move(frozen))] {
      frozen->set_value();
      for (;;) pause();
    });
    done.wait();
  }

  std::optional<NoSession> waitForSession(std::chrono::milliseconds patience) override {
    std::unique_lock lock(mutex_);
    if (changed_.wait_for(lock, patience, [&] { return open_ || failure_.denied; }) && open_)
      return std::nullopt;
    return failure_;
  }

  bool end(std::chrono::milliseconds patience) override {
    inbox_.post([this] {
      ending_ = sessions_->end(dataSettled_)
                    .then([this] { noteEnded(); },
                          [this](kj::Exception&& exception) {
                            spdlog::warn("cannot close the MDS session: {}", words(exception));
                            noteEnded();
                          })
                    .eagerlyEvaluate(nullptr);
    });
    std::unique_lock lock(mutex_);
    return changed_.wait_for(lock, patience, [&] { return ended_; });
  }

  void noteDataSettled() override { dataSettled_ = true; }

  void checkSession() override {
    inbox_.post([this] { sessions_->check(); });
  }

  void servers(Answer<std::vector<HostPort>> answer) override {
    inbox_.post([this, answer = std::move(answer)] { answer(sessions_->servers()); });
  }

  void uuid(Answer<std::string> answer) override {
    inbox_.post([this, answer = std::move(answer)] { answer(sessions_->uuid()); });
  }

  void query(ToolQuery query, Answer<std::string> answer) override {
    inbox_.post([this, query, answer = std::move(answer)] {
      alarms_->add(sessions_->query(query, answer));
    });
  }

  void soon(std::function<void()> calls) override {
    if (gathering_.add(std::move(calls))) inbox_.post([this] { ticking_ = tick(); });
  }
  void hurry() override { gathering_.hurry(); }

  void execute(Identity identity, Operation op, Answer<Outcome> answer, Urgency urgency) override {
    if (!dirops_) return send({std::move(identity), std::move(op)}, urgency, std::move(answer), 0);
    if (auto* report = std::get_if<ReportOp>(&op); report && dirops_->report(*report, answer))
      return;
    auto inodes = inodesOf(op);
    auto* rename = std::get_if<RenameOp>(&op);
    if (std::holds_alternative<LinkOp>(op) || (rename && rename->parent != rename->newParent))
      for (auto inode : inodes) dirops_->expose(inode);
    dirops_->queue().afterInodes(
        std::move(inodes), [this, change = Change{std::move(identity), std::move(op)}, urgency,
                            answer = std::move(answer)]() mutable {
          send(std::move(change), urgency, std::move(answer), 0);
        });
  }

  void call(std::unique_ptr<MdsCall> call) override { inbox_.put(std::move(call)); }

  AsyncDirops* asyncDirops() override { return dirops_ ? &*dirops_ : nullptr; }
  void afterLocalChanges(InodeId inode, std::function<void()> next) override {
    if (!dirops_) return next();
    dirops_->queue().afterInode(inode, std::move(next));
  }

  void lookup(InodeId parent, std::string name, Answer<LookedUp> answer) override {
    lookup(parent, std::move(name), std::move(answer), 0, kNoInode);
  }

  void getattr(InodeId inode, Answer<Node> answer) override {
    getattr(inode, false, std::move(answer), 0);
  }
  void getattrOrEstimate(InodeId inode, Answer<Node> answer) override {
    getattr(inode, true, std::move(answer), 0);
  }
  void getattrToFill(InodeId inode, Answer<Node> answer) override {
    ask<Node>(
        kGetattr, inode,
        [inode](rpc::Session::Client& session) {
          auto request = session.getattrRequest();
          request.setInode(inode.value);
          request.setFilling(true);
          return request.send();
        },
        [](auto& response) {
          auto node = decodeNode(response.getNode());
          node.mayFill = response.getMayFill();
          return node;
        },
        std::move(answer));
  }
  void wrote(InodeId inode, Answer<bool> answer) override {
    ask<bool>(
        kOther, inode.birthMdt(), about(inode, &rpc::Session::Client::wroteRequest),
        [](auto& response) { return response.getGoOn(); }, std::move(answer), /*waits=*/true);
  }
  void grew(InodeId inode, uint64_t sizeBytes, Answer<bool> answer) override {
    ask<bool>(
        kOther, inode.birthMdt(),
        [=](rpc::Session::Client& session) {
          auto request = session.grewRequest();
          request.setInode(inode.value);
          request.setSizeBytes(sizeBytes);
          return request.send();
        },
        [](auto& response) { return response.getGoOn(); }, std::move(answer), /*waits=*/true);
  }
  void open(OpenFile file, Answer<Node> answer) override {
    ask<Node>(
        kOpen, file.inode,
        [file](rpc::Session::Client& session) {
          auto request = session.openRequest();
          request.setInode(file.inode.value);
          request.setWriting(file.writing);
          request.setExecuting(file.executing);
          return request.send();
        },
        [](auto& response) {
          auto node = decodeNode(response.getNode());
          node.shared = response.getShared();
          return node;
        },
        std::move(answer), false, file.writing ? std::vector{file.inode} : std::vector<InodeId>());
  }
  void instantiate(InodeId inode, uint8_t component, Answer<Node> answer) override {
    askNode(
        kInstantiate, inode,
        [inode, component](rpc::Session::Client& session) {
          auto request = session.instantiateRequest();
          request.setInode(inode.value);
          request.setComponent(component);
          return request.send();
        },
        std::move(answer));
  }
  void readdir(InodeId inode, uint64_t cookie, uint32_t entriesMax, Listed listed,
               Answer<DirPage> answer) override {
    readdir(inode, cookie, entriesMax, listed, std::move(answer), 0);
  }
  void readlink(InodeId inode, Answer<std::string> answer) override {
    ask<std::string>(
        kReadlink, inode.birthMdt(), about(inode, &rpc::Session::Client::readlinkRequest),
        [](auto& response) { return toString(response.getTarget()); }, std::move(answer));
  }
  void read(InodeId inode, Answer<std::string> answer) override {
    ask<std::string>(
        kRead, inode, about(inode, &rpc::Session::Client::readRequest),
        [](auto& response) { return toString(response.getData()); }, std::move(answer));
  }
  void getxattr(InodeId inode, std::string name, Answer<std::string> answer) override {
    ask<std::string>(
        kGetxattr, inode,
        [inode, name = std::move(name)](rpc::Session::Client& session) {
          auto request = session.getxattrRequest();
          request.setInode(inode.value);
          request.setName({name.c_str(), name.size()});
          return request.send();
        },
        [](auto& response) { return toString(response.getValue()); }, std::move(answer));
  }
  void listxattr(InodeId inode, Answer<std::vector<std::string>> answer) override {
    ask<std::vector<std::string>>(
        kListxattr, inode, about(inode, &rpc::Session::Client::listxattrRequest),
        [](auto& response) { return decodeXattrNames(response.getNames()); }, std::move(answer));
  }
  void names(InodeId inode, InodeId root, NameCursor after, Answer<NamesPage> answer) override {
    ask<NamesPage>(
        kOther, inode,
        [=](rpc::Session::Client& session) {
          auto request = session.namesRequest();
          request.setInode(inode.value);
          request.setRoot(root.value);
          request.initAfter().setParent(after.parent);
          request.getAfter().setPlace(after.place);
          return request.send();
        },
        [](auto& response) { return decodeNames(response); }, std::move(answer));
  }
  void statfs(uint32_t project, Answer<FsStats> answer) override {
    ask<FsStats>(
        kStatfs, 0,
        [project](rpc::Session::Client& session) {
          auto request = session.statfsRequest();
          request.setProject(project);
          return request.send();
        },
        [](auto& response) { return decodeStats(response.getStats()); }, std::move(answer));
  }
  void release(InodeId inode, Answer<Done> answer) override {
    if (!dirops_) return releases_.add(inode, std::move(answer));
    if (dirops_->release(inode, answer)) return;
    dirops_->queue().afterInode(inode, [this, inode, answer = std::move(answer)]() mutable {
      releases_.add(inode, std::move(answer));
    });
  }
  void settled(InodeId inode, Answer<Done> answer) override {
    put(inode.birthMdt(), std::make_unique<Settled>(inode, std::move(answer)));
  }
  std::shared_ptr<LockWait> lock(const FileLock& lock, bool waits, Answer<Done> answer) override {
    auto wait = std::make_shared<LockWait>(waits ? ++lockWaits_ : 0);
    if (waits)
      wait->record = {options_.records,
                      {lock.inode, lock.owner, lock.range.first, lock.range.last, wait->number,
                       lock.process, lock.kind, lock.mode}};
    put(lock.inode.birthMdt(), std::make_unique<LockCall>(lock, wait, std::move(answer)));
    return wait;
  }
  void giveUpInherited(const FileLock& lock, uint64_t number, Answer<Done> answer) override {
    auto wait = std::make_shared<LockWait>(number);
    wait->givenUp = true;
    put(lock.inode.birthMdt(), std::make_unique<LockCall>(lock, wait, std::move(answer)));
  }
  void giveUp(std::shared_ptr<LockWait> wait) override {
    inbox_.post([wait = std::move(wait)] { LockCall::giveUp(*wait); });
  }
  void unlock(const FileLock& lock, Answer<Done> answer) override {
    put(lock.inode.birthMdt(), std::make_unique<UnlockCall>(lock, std::move(answer)));
  }
  void testLock(const FileLock& lock, Answer<std::optional<FileLock>> answer) override {
    ask<std::optional<FileLock>>(
        kTestLock, lock.inode.birthMdt(),
        [=](rpc::Session::Client& session) {
          auto request = session.testLockRequest();
          encodeLock(lock, request.initLock());
          return request.send();
        },
        [](auto& response) {
          return response.getFound() ? std::optional(requireLock(response.getConflict()))
                                     : std::nullopt;
        },
        std::move(answer));
  }

 private:
  void put(uint16_t mdt, std::unique_ptr<MdsCall> call) {
    call->mdt = mdt;
    inbox_.put(std::move(call));
  }

  void taskFailed(kj::Exception&& exception) override {
    spdlog::error("internal error in asynchronous directory operations: {}", words(exception));
  }

  // A reply can describe a directory that the request has not named, and so has not waited for.
  uint64_t localMark() { return dirops_ ? dirops_->queue().mark() : 0; }
  bool lacksLocalChanges(const Node& node, uint64_t mark) {
    return dirops_ && S_ISDIR(node.attributes.mode) &&
           dirops_->queue().mayBeOutdated(node.attributes.inode, mark);
  }

  // ---- names: of a directory several MDTs may have some ----

  // Another MDT has the names, which that of the directory knows. Each time what is known is newer.
  // Names that move go in large steps, so a few times are enough.
  static constexpr int kMisledMax = 20;
  static bool isMisled(int error, int times) {
    return error == kNameIsElsewhere && times < kMisledMax;
  }
  // Learns which MDTs have the names, and goes on.
  void learn(InodeId directory, std::function<void()> next) {
    striped_.forget(directory);
    getattr(directory, [next = std::move(next)](Result<Node>) { next(); });
  }

  void send(Change change, Urgency urgency, Answer<Outcome> answer, int misled) {
    auto place = placeOf(change.op);
    auto mdt = striped_.mdtOf(place.inode, place.name);
    auto answered = [=, this, answer = std::move(answer)](Result<Outcome> outcome,
                                                          const Change& change) {
      auto directory = placeOf(change.op).inode;
      if (!isMisled(outcome.errnoOrZero(), misled))
        return completeOutcome(std::move(outcome), answer);
      learn(directory, [=, this] { send(change, urgency, answer, misled + 1); });
    };
    auto call = std::make_unique<Mutation>(std::move(change), std::move(answered));
    call->urgent = urgency == Urgency::kUrgent;
    put(mdt, std::move(call));
  }

  // What another MDT has, that one is asked about. If it is gone by then, the name may lead to what
  // has replaced it. `gone`: what it led to before.
  void lookup(InodeId parent, std::string name, Answer<LookedUp> answer, int misled, InodeId gone) {
    auto mdt = striped_.mdtOf(parent, name);
    auto whole = [=, this, mark = localMark(), answer = std::move(answer)](Result<LookedUp> found) {
      if (found && found->node && lacksLocalChanges(*found->node, mark))
        found->node->elsewhere = true;
      if (isMisled(found.errnoOrZero(), misled))
        return learn(parent, [=, this] { lookup(parent, name, answer, misled + 1, gone); });
      if (!found || !found->node || !found->node->elsewhere) return answer(std::move(found));
      auto inode = found->node->attributes.inode;
      if (inode == gone) return answer(LookedUp{});
      getattrOrEstimate(inode, [=, this, found = *found](Result<Node> node) mutable {
        if (isGone(node.errnoOrZero())) return lookup(parent, name, answer, misled, inode);
        if (!node) return answer(node.error());
        found.foreignFile = found.keepName && !mayKeepNameOf(*node);
        found.keepName &= !found.foreignFile;
        found.node = *std::move(node);
        answer(std::move(found));
      });
    };
    ask<LookedUp>(
        kLookup, {mdt, parent, name},
        [parent, name](rpc::Session::Client& session) {
          auto request = session.lookupRequest();
          request.setParent(parent.value);
          request.setName({name.c_str(), name.size()});
          return request.send();
        },
        [parent](auto& response) { return decodeLookedUp(response, parent); }, std::move(whole));
  }

  void readdir(InodeId inode, uint64_t cookie, uint32_t entriesMax, Listed listed,
               Answer<DirPage> answer, int misled) {
    auto mdt = striped_.mdtAfter(inode, cookie);
    auto whole = [=, this, mark = localMark(), answer = std::move(answer)](Result<DirPage> page) {
      if (page && dirops_)
        for (auto& entry : page->entries)
          if (lacksLocalChanges(entry.node, mark)) entry.node.lease = kNoInode;
      if (isMisled(page.errnoOrZero(), misled))
        return learn(inode,
                     [=, this] { readdir(inode, cookie, entriesMax, listed, answer, misled + 1); });
      if (page && page->next != 0) {
        if (page->isEmpty()) return readdir(inode, page->next, entriesMax, listed, answer, misled);
        page->end = false;
      }
      answer(std::move(page));
    };
    ask<DirPage>(
        kReaddir, {mdt, inode},
        [=](rpc::Session::Client& session) {
          auto request = session.readdirRequest();
          request.setInode(inode.value);
          request.setCookie(cookie);
          request.setEntriesMax(entriesMax);
          request.setNamesOnly(listed == Listed::kNames);
          request.setWithData(listed == Listed::kNodesWithData);
          return request.send();
        },
        [=](auto& response) {
          auto page = decodePage(response, entriesMax);
          page.directory = inode;
          page.whole = cookie == 0 && page.end && page.next == 0;
          return page;
        },
        std::move(whole));
  }

  // ---- inodes ----

  void getattr(InodeId inode, bool mayEstimate, Answer<Node> answer, int misled) {
    auto whole = [=, this, answer = std::move(answer)](Result<Node> node) {
      if (!node || !S_ISDIR(node->attributes.mode)) return answer(std::move(node));
      striped_.learn(*node);
      auto mdts = striping::mdtsOf(node->stripes, inode);
      std::erase(mdts, inode.birthMdt());
      addParts(*std::move(node), std::move(mdts), answer, misled);
    };
    getattrAt(inode.birthMdt(), inode, mayEstimate, std::move(whole));
  }

  // Of a directory: what the MDTs say that have names of it besides its own.
  void addParts(Node node, std::vector<uint16_t> mdts, Answer<Node> answer, int misled) {
    if (mdts.empty()) return answer(std::move(node));
    struct Parts {
      Node node;
      size_t missing;
      int error = 0;
    };
    auto parts = std::make_shared<Parts>(Parts{std::move(node), mdts.size()});
    auto inode = parts->node.attributes.inode;
    for (auto mdt : mdts)
      getattrAt(mdt, inode, false, [=, this](Result<Node> part) {
        if (part)
          addPart(parts->node, *part);
        else
          parts->error = part.errnoOrZero();
        if (--parts->missing != 0) return;
        // Its names have gone to others meanwhile.
        if (parts->error == ESTALE && misled < kMisledMax)
          return getattr(inode, false, answer, misled + 1);
        if (parts->error != 0) return answer(Errno(parts->error));
        answer(parts->node);
      });
  }

  void getattrAt(uint16_t mdt, InodeId inode, bool mayEstimate, Answer<Node> answer) {
    askNode(
        kGetattr, {mdt, inode},
        [=](rpc::Session::Client& session) {
          auto request = session.getattrRequest();
          request.setInode(inode.value);
          request.setMayEstimate(mayEstimate);
          return request.send();
        },
        std::move(answer));
  }

  // Who owns a file the kernel hears when it looks the name up, and nobody has it do so: the MDT
  // that has the file does not know who keeps names that other MDTs have.
  static bool mayKeepNameOf(const Node& elsewhere) { return S_ISDIR(elsewhere.attributes.mode); }

  // What another MDT has, that one is asked about.
  void completeNode(std::optional<Node> node, std::function<void(std::optional<Node>)> next) {
    if (!node || !node->elsewhere) return next(std::move(node));
    getattrOrEstimate(node->attributes.inode, [next = std::move(next)](Result<Node> told) {
      next(told ? std::optional(*std::move(told)) : std::nullopt);
    });
  }
  void completeOutcome(Result<Outcome> outcome, Answer<Outcome> answer) {
    bool whole = !outcome || !((outcome->node && outcome->node->elsewhere) ||
                               (outcome->exchanged && outcome->exchanged->elsewhere));
    if (whole) return answer(std::move(outcome));
    auto node = std::exchange(outcome->node, std::nullopt);
    completeNode(std::move(node), [this, outcome = *std::move(outcome),
                                   answer = std::move(answer)](std::optional<Node> node) mutable {
      outcome.keepName &= !node || mayKeepNameOf(*node);
      outcome.node = std::move(node);
      auto exchanged = std::exchange(outcome.exchanged, std::nullopt);
      completeNode(std::move(exchanged), [outcome = std::move(outcome), answer = std::move(answer)](
                                             std::optional<Node> exchanged) mutable {
        outcome.keepName &= !exchanged || mayKeepNameOf(*exchanged);
        outcome.exchanged = std::move(exchanged);
        answer(std::move(outcome));
      });
    });
  }

  template <typename T, typename Ask, typename Decode>
  void ask(MdsCallKind kind, Route route, Ask ask, Decode decode, Answer<T> answer,
           bool waits = false, std::vector<InodeId> touched = {}) {
    auto call = makeQuestion<T>(kind, std::move(ask), std::move(decode), std::move(answer));
    call->waits = waits;
    call->touched = std::move(touched);
    if (!dirops_ || route.inode == kNoInode) return put(route.mdt, std::move(call));
    auto next = [this, mdt = route.mdt, call = std::move(call)]() mutable {
      put(mdt, std::move(call));
    };
    if (route.name.empty()) return dirops_->queue().afterInode(route.inode, std::move(next));
    dirops_->queue().afterEntry(route.inode, route.name, std::move(next));
  }
  template <typename Ask>
  void askNode(MdsCallKind kind, Route route, Ask question, Answer<Node> answer) {
    ask<Node>(
        kind, route, std::move(question),
        [](auto& response) { return decodeNode(response.getNode()); }, std::move(answer));
  }

  void noteEnded() {
    std::lock_guard lock(mutex_);
    ended_ = true;
    changed_.notify_all();
  }

  void noteFirst(std::optional<NoSession> failure) {
    std::lock_guard lock(mutex_);
    if (failure) {
      failure_ = std::move(*failure);
    } else {
      open_ = true;
    }
    changed_.notify_all();
  }

  // The MDS thread.
  void run() {
    auto io = kj::setupAsyncIo();
    auto paf = kj::newPromiseAndFulfiller<void>();
    stop_ = kj::mv(paf.fulfiller);
    {
      MdsSessions sessions(options_, events_, inbox_, io,
                           [this](auto failure) { noteFirst(std::move(failure)); });
      sessions_ = &sessions;
      timer_ = &io.provider->getTimer();
      kj::TaskSet alarms(*this);
      alarms_ = &alarms;
      inheritMutations();
      resumeBatches();
      auto pump = pumpInbox(io.unixEventPort);
      pump.exclusiveJoin(kj::mv(paf.promise)).wait(io.waitScope);
      ending_ = nullptr;
      ticking_ = nullptr;
    }
    inbox_.close();
    if (dirops_) dirops_->queue().stop();
  }

  // The MDS replies to getattr when a predecessor's truncation is over. A newer request in its slot
  // would keep it from setting the size.
  void inheritMutations() {
    if (options_.records == nullptr) return;
    for (auto& record : options_.records->take<BusySlotRecord>()) {
      sessions_->noteUnsettled(record->session.mdt());
      const InodeId inode = record->truncated;
      if (inode == kNoInode) continue;
      auto slot = sessions_->holdSlot(record->session.mdt(), static_cast<uint16_t>(record->slot));
      auto held = std::make_shared<std::pair<MdsSlots::Slot, Recorded<BusySlotRecord>>>(
          std::move(slot), std::move(record));
      awaitTruncation(inode, held);
    }
  }
  void awaitTruncation(InodeId inode, const std::shared_ptr<void>& held) {
    auto call = makeQuestion<Done>(
        kGetattr, about(inode, &rpc::Session::Client::getattrRequest), [](auto&) { return Done{}; },
        Answer<Done>([this, inode, held](Status status) {
          // Only a soft mount's timeout is worth another attempt.
          if (status.errnoOrZero() != EIO || !options_.soft) return;
          alarms_->add(timer_->afterDelay(options_.softTimeout.count() * kj::MILLISECONDS)
                           .then([this, inode, held] { awaitTruncation(inode, held); }));
        }));
    call->mdt = inode.birthMdt();
    sessions_->submit(std::move(call));
  }

  void resumeBatches() {
    if (!dirops_) return;
    const auto hold = [this](uint16_t mdt, uint16_t slot) {
      return sessions_->holdSlot(mdt, slot);
    };
    for (auto& call : dirops_->queue().resumeBatches(hold)) sessions_->submit(std::move(call));
  }

  kj::Promise<void> tick() {
    do {
      co_await timer_->afterDelay(kGatheringTime);
    } while (gathering_.tick());
  }

  kj::Promise<void> pumpInbox(kj::UnixEventPort& port) {
    kj::UnixEventPort::FdObserver observer(port, inbox_.wakeFd(),
                                           kj::UnixEventPort::FdObserver::OBSERVE_READ);
    for (;;) {
      auto readable = observer.whenBecomesReadable();
      auto batch = inbox_.take();
      // Calls first: a function that was posted after some may have to wait for them (see end()).
      for (auto& call : batch.calls) sessions_->submit(std::move(call));
      for (auto& function : batch.functions) function();
      bool idle = batch.calls.empty() && batch.functions.empty();
      co_await (idle ? kj::mv(readable) : kj::evalLater([] {}));  // lets answers in between bursts
    }
  }

  const MdsClientOptions options_;
  MdsEvents& events_;
  MdsReleases releases_{inbox_};
  MdsGrants grants_;
  MdsInbox inbox_;
  Gathering gathering_;
  std::optional<AsyncDirops> dirops_;
  StripedDirectories striped_;
  std::atomic<uint64_t> lockWaits_;  // numbers them
  std::atomic<bool> dataSettled_{false};

  // MDS thread.
  MdsSessions* sessions_ = nullptr;
  kj::Timer* timer_ = nullptr;
  kj::TaskSet* alarms_ = nullptr;
  kj::Own<kj::PromiseFulfiller<void>> stop_;
  kj::Promise<void> ending_ = nullptr, ticking_ = nullptr;

  std::mutex mutex_;
  std::condition_variable changed_;
  bool open_ = false, ended_ = false;
  NoSession failure_{.reasons = "no MDS has responded yet"};

  std::thread thread_;
};

}  // namespace

void MdsClient::call(std::unique_ptr<MdsCall> call) {
  call->fail(EOPNOTSUPP);
}

std::unique_ptr<MdsClient> MdsClient::create(MdsClientOptions options, MdsEvents& events) {
  return std::make_unique<KjMdsClient>(std::move(options), events);
}

}  // namespace trainfs::client
