#include "client/mds/mds_client.h"

#include "client/base/grant_table.h"
#include "client/dirops/async_dirops.h"
#include "client/mds/mds_batches.h"
#include "client/mds/mds_lock_call.h"
#include "client/mds/mdt_router.h"
#include "client/mds/mds_thread.h"
#include "client/mds/mds_wire.h"

namespace trainfs::client {

namespace {

using enum MdsCallKind;

// As about(), for a request whose only field is a lock.
auto aboutLock(const FileLock& lock, auto question) {
  return [=](rpc::Session::Client& session) {
    auto request = (session.*question)(nullptr);
    encodeLock(lock, request.initLock());
    return request.send();
  };
}

// Encodes each request and hands it to the router. Any thread.
class KjMdsClient final : public MdsClient {
 public:
  KjMdsClient(MdsClientOptions options, MdsEvents& events)
      : options_(std::move(options)),
        thread_(options_, events, inbox_),
        dirops_(makeDirops(events)),
        lockWaits_(RecordFile::firstNumber(options_.records)) {
    if (options_.grants)
      options_.grants->setSource([this](const auto& wanted, Answer<FetchedGrants> answer) {
        batches_.fetchGrant(wanted, std::move(answer));
      });
  }

  ~KjMdsClient() noexcept override {
    stop();
    if (options_.grants) options_.grants->setSource(nullptr);
  }

  void start() override { thread_.start(localChanges()); }
  void stop() override { thread_.stop(); }
  void freeze() override { thread_.freeze(); }
  std::optional<NoSession> waitForSession(std::chrono::milliseconds patience) override {
    return thread_.waitForSession(patience);
  }
  bool end(std::chrono::milliseconds patience) override {
    return thread_.end(patience, dataSettled_);
  }
  void noteDataSettled() override { dataSettled_ = true; }
  void checkSession() override {
    thread_.post([](MdsSessions& sessions) { sessions.check(); });
  }
  void wake() override {
    thread_.post([](MdsSessions& sessions) { sessions.wake(); });
  }
  void servers(Answer<std::vector<HostPort>> answer) override {
    thread_.post([answer = std::move(answer)](auto& sessions) { answer(sessions.servers()); });
  }
  void uuid(Answer<std::string> answer) override {
    thread_.post([answer = std::move(answer)](auto& sessions) { answer(sessions.uuid()); });
  }
  void query(ToolQuery query, Answer<std::string> answer) override {
    thread_.query(std::move(query), std::move(answer));
  }
  void soon(std::function<void()> calls) override { thread_.soon(std::move(calls)); }
  void hurry() override { thread_.hurry(); }

  void execute(Identity identity, Operation op, Answer<Outcome> answer, Urgency urgency) override {
    const bool urgent = urgency == Urgency::kUrgent;
    if (!dirops_)
      return router_.send({std::move(identity), std::move(op)}, urgent, std::move(answer));
    if (auto* report = std::get_if<ReportOp>(&op); report && dirops_->report(*report, answer))
      return;
    const Footprint footprint = footprintOf(op);
    auto inodes = footprint.inodes();
    if (footprint.hasAny(Footprint::kLinkCount) || footprint.directories().size() > 1)
      for (auto inode : inodes) dirops_->expose(inode);
    dirops_->queue().afterInodes(std::move(inodes),
                                 [this, change = Change{std::move(identity), std::move(op)}, urgent,
                                  answer = std::move(answer)]() mutable {
                                   sendBesideQueue(std::move(change), urgent, std::move(answer));
                                 });
  }

  bool writesBehind() const override {
    return options_.allowsWriteBehind && thread_.hasWriteBehind();
  }
  uint64_t trashSeconds() const override { return thread_.trashSeconds(); }

  void call(std::unique_ptr<MdsCall> call) override { inbox_.put(std::move(call)); }

  AsyncDirops* asyncDirops() override { return dirops_ ? &*dirops_ : nullptr; }
  void afterLocalChanges(InodeId inode, std::function<void()> next) override {
    if (!dirops_) return next();
    dirops_->queue().afterInode(inode, std::move(next));
  }

  void lookup(InodeId parent, std::string name, Answer<LookedUp> answer) override {
    router_.lookup(parent, std::move(name), std::move(answer));
  }

  void getattr(InodeId inode, Answer<Node> answer) override {
    router_.getattr(inode, false, std::move(answer));
  }
  void getattrOrEstimate(InodeId inode, Answer<Node> answer) override {
    router_.getattr(inode, true, std::move(answer));
  }
  void getattrToFill(InodeId inode, Answer<Node> answer) override {
    router_.ask<Node>(
        kGetattr, inode,
        about(inode, &Rpc::getattrRequest, [](auto& request) { request.setFilling(true); }),
        [](auto& response) {
          auto node = decodeNode(response.getNode());
          node.mayFill = response.getMayFill();
          return node;
        },
        std::move(answer));
  }
  void wrote(InodeId inode, Answer<bool> answer) override {
    router_.ask<bool>(
        kOther, inode.birthMdt(), about(inode, &Rpc::wroteRequest),
        [](auto& response) { return response.getGoOn(); }, std::move(answer), /*waits=*/true);
  }
  void grew(InodeId inode, uint64_t sizeBytes, Answer<bool> answer) override {
    router_.ask<bool>(
        kOther, inode.birthMdt(),
        about(inode, &Rpc::grewRequest, [=](auto& request) { request.setSizeBytes(sizeBytes); }),
        [](auto& response) { return response.getGoOn(); }, std::move(answer), /*waits=*/true);
  }
  void open(OpenFile file, Answer<Node> answer) override {
    router_.ask<Node>(
        kOpen, file.inode,
        about(file.inode, &Rpc::openRequest,
              [=](auto& request) {
                request.setWriting(file.writing);
                request.setExecuting(file.executing);
              }),
        [](auto& response) {
          auto node = decodeNode(response.getNode());
          node.shared = response.getShared();
          return node;
        },
        std::move(answer), false, file.writing ? std::vector{file.inode} : std::vector<InodeId>());
  }
  void instantiate(InodeId inode, uint8_t component, Answer<Node> answer) override {
    router_.ask<Node>(kInstantiate, inode,
                      about(inode, &Rpc::instantiateRequest,
                            [=](auto& request) { request.setComponent(component); }),
                      kNodeResult, std::move(answer));
  }
  void readdir(InodeId inode, uint64_t cookie, uint32_t entriesMax, Listed listed,
               Answer<DirPage> answer) override {
    router_.readdir(inode, cookie, entriesMax, listed, std::move(answer));
  }
  void readlink(InodeId inode, Answer<std::string> answer) override {
    router_.ask<std::string>(
        kReadlink, inode, about(inode, &Rpc::readlinkRequest),
        [](auto& response) { return toString(response.getTarget()); }, std::move(answer));
  }
  void read(InodeId inode, Answer<std::string> answer) override {
    router_.ask<std::string>(
        kRead, inode, about(inode, &Rpc::readRequest),
        [](auto& response) { return toString(response.getData()); }, std::move(answer));
  }
  void getxattr(InodeId inode, std::string name, Answer<std::string> answer) override {
    router_.ask<std::string>(
        kGetxattr, inode,
        about(inode, &Rpc::getxattrRequest,
              [name = std::move(name)](auto& request) {
                request.setName({name.c_str(), name.size()});
              }),
        [](auto& response) { return toString(response.getValue()); }, std::move(answer));
  }
  void listxattr(InodeId inode, Answer<std::vector<std::string>> answer) override {
    router_.ask<std::vector<std::string>>(
        kListxattr, inode, about(inode, &Rpc::listxattrRequest),
        [](auto& response) { return decodeXattrNames(response.getNames()); }, std::move(answer));
  }
  void names(InodeId inode, InodeId root, NameCursor after, Answer<NamesPage> answer) override {
    router_.ask<NamesPage>(
        kOther, inode,
        about(inode, &Rpc::namesRequest,
              [=](auto& request) {
                request.setRoot(root.value);
                request.initAfter().setParent(after.parent);
                request.getAfter().setPlace(after.place);
              }),
        [](auto& response) { return decodeNames(response); }, std::move(answer));
  }
  void statfs(uint32_t project, Answer<FsStats> answer) override {
    router_.ask<FsStats>(
        kStatfs, 0,
        [project](Rpc& session) {
          auto request = session.statfsRequest();
          request.setProject(project);
          return request.send();
        },
        [](auto& response) { return decodeStats(response.getStats()); }, std::move(answer));
  }
  void release(InodeId inode, Answer<Done> answer) override {
    if (!dirops_) return batches_.release(inode, std::move(answer));
    if (dirops_->release(inode, answer)) return;
    dirops_->queue().afterInode(inode, [this, inode, answer = std::move(answer)]() mutable {
      batches_.release(inode, std::move(answer));
    });
  }
  void settled(InodeId inode, Answer<Done> answer) override {
    router_.put(inode.birthMdt(), std::make_unique<Settled>(inode, std::move(answer)));
  }
  std::shared_ptr<LockWait> lock(const FileLock& lock, bool waits, Answer<Done> answer) override {
    auto wait = std::make_shared<LockWait>(waits ? ++lockWaits_ : 0);
    if (waits)
      wait->record = {options_.records,
                      {lock.inode, lock.owner, lock.range.first, lock.range.last, wait->number,
                       lock.process, lock.kind, lock.mode}};
    router_.put(lock.inode.birthMdt(), std::make_unique<LockCall>(lock, wait, std::move(answer)));
    return wait;
  }
  void giveUpInherited(const FileLock& lock, uint64_t number, Answer<Done> answer) override {
    auto wait = std::make_shared<LockWait>(number);
    wait->givenUp = true;
    router_.put(lock.inode.birthMdt(), std::make_unique<LockCall>(lock, wait, std::move(answer)));
  }
  void giveUp(std::shared_ptr<LockWait> wait) override {
    inbox_.post([wait = std::move(wait)] { LockCall::giveUp(*wait); });
  }
  void unlock(const FileLock& lock, Answer<Done> answer) override {
    auto call = makeQuestion<Done>(kUnlock, aboutLock(lock, &Rpc::unlockRequest), kNoResult,
                                   std::move(answer));
    call->lingers = true;
    router_.put(lock.inode.birthMdt(), std::move(call));
  }
  void testLock(const FileLock& lock, Answer<std::optional<FileLock>> answer) override {
    router_.ask<std::optional<FileLock>>(
        kTestLock, lock.inode.birthMdt(), aboutLock(lock, &Rpc::testLockRequest),
        [](auto& response) {
          return response.getFound() ? std::optional(requireLock(response.getConflict()))
                                     : std::nullopt;
        },
        std::move(answer));
  }

 private:
  using Rpc = rpc::Session::Client;

  // Queued removals in other directories may free the quota that the change lacks.
  void sendBesideQueue(Change change, bool urgent, Answer<Outcome> answer) {
    if (dirops_->queue().isEmpty())
      return router_.send(std::move(change), urgent, std::move(answer));
    auto replied = [this, change, urgent, answer = std::move(answer)](Result<Outcome> outcome) {
      if (outcome.errnoOrZero() != EDQUOT) return answer(std::move(outcome));
      dirops_->queue().afterMdt(placeOf(change.op).inode.birthMdt(),
                                [=, this] { router_.send(change, urgent, answer); });
    };
    router_.send(std::move(change), urgent, std::move(replied));
  }

  std::optional<AsyncDirops> makeDirops(MdsEvents& events) {
    // Only a mount has records, and write-behind can be turned on for it at any time.
    if (!options_.asyncDirops && (options_.records == nullptr || options_.soft))
      return std::nullopt;
    const AsyncDirops::Switches switches{options_.asyncDirops, [this] { return writesBehind(); },
                                         [this] { return thread_.hasQueuedRenames(); }};
    const auto later = [this](auto delay, auto run) { thread_.later(delay, std::move(run)); };
    return std::make_optional<AsyncDirops>(inbox_, events, later, switches, options_.records);
  }
  BatchQueue* localChanges() { return dirops_ ? &dirops_->queue() : nullptr; }

  const MdsClientOptions options_;
  MdsBatches batches_{inbox_};
  MdsInbox inbox_;
  MdsThread thread_;
  std::optional<AsyncDirops> dirops_;
  MdtRouter router_{inbox_, localChanges()};
  std::atomic<uint64_t> lockWaits_;  // numbers them
  std::atomic<bool> dataSettled_{false};
};

}  // namespace

void MdsClient::call(std::unique_ptr<MdsCall> call) {
  call->fail(EOPNOTSUPP);
}

std::unique_ptr<MdsClient> MdsClient::create(MdsClientOptions options, MdsEvents& events) {
  return std::make_unique<KjMdsClient>(std::move(options), events);
}

}  // namespace trainfs::client
