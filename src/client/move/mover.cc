#include "client/move/mover.h"

#include <atomic>
#include <chrono>
#include <cstring>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <thread>
#include <utility>

#include "client/client.h"
#include "client/file/layout_calls.h"
#include "client/move/encoding_failures.h"
#include "client/move/file_copy.h"
#include "client/move/file_encoder.h"
#include "client/move/move_records.h"
#include "client/move/pending.h"
#include "striping/move_token.h"
#include "trainfs/base/logging.h"

namespace trainfs::client {
namespace {

using Clock = std::chrono::steady_clock;

// How often a move starts over after a truncation, an interruption or an eviction.
constexpr int kStartsMax = 4;
// Writers are paused when a pass has copied no more than this, or after so many passes.
constexpr uint64_t kSmallPassBytes = 32 * kMiB;
constexpr int kPassesBeforePause = 4;
// How often the writers are paused in vain, or the target loses writes, before the move fails.
constexpr int kSetbacksMax = 5;
// How long a move waits for the MDS, which may be evicting a dead writer or awaiting an OST.
constexpr std::chrono::seconds kMdsWaitMax{60};
constexpr std::chrono::milliseconds kMdsRetryDelay{100};
constexpr std::chrono::seconds kEndWaitMax{2};
// How often a pass asks the MDS whether the move has been cancelled.
constexpr std::chrono::seconds kCancelCheckInterval{2};
// close(2) returns before the MDS knows of it, so an encoding waits this long for a writer to go.
constexpr std::chrono::seconds kCloseWaitMax{1};
// Before each further start of an encoding, the MDS gets this much more time to notice a failed
// OST.
constexpr std::chrono::seconds kRegroupDelay{2};

MoveResult moveFailure(int error, std::string message = {}) {
  if (!message.empty()) return {error, std::move(message)};
  switch (error) {
    case EBUSY:
      return {error, "it is written too fast to be moved; try later, or block its writers"};
    case EHOSTDOWN:
      return {error, "one of its old or new OSTs is down; see `tfs health`"};
    case ENOSPC:
      return {error, "a new OST became full during the move"};
    case EOPNOTSUPP:
      return {error, "moving data needs feature level 5; run `tfs upgrade`"};
    default:
      return {error, std::strerror(error)};
  }
}

// Every write changes the mtime, and the death of a writer changes the ctime.
bool isUntouched(const MoveState& before, const MoveState& after) {
  const auto& first = before.source.attributes;
  const auto& second = after.source.attributes;
  if (before.source.layout->isShared() && *before.source.layout == *after.source.layout &&
      first.sizeBytes == second.sizeBytes)
    return true;  // shared objects never change
  return !before.written && !after.written && first.mtime == second.mtime &&
         first.ctime == second.ctime && first.sizeBytes == second.sizeBytes;
}

// What the attempts of an encoding know of the earlier ones.
struct EncodingHistory {
  std::optional<Attributes> first;  // the file when the first attempt began
  std::string groupProblem;         // why the last attempt gave up its groups, if it did
};

bool wasWritten(const Attributes& first, const MoveState& state) {
  const auto& now = state.source.attributes;
  return state.written || now.mtime != first.mtime || now.sizeBytes != first.sizeBytes;
}

// False: cancelled.
bool sleepUnlessCancelled(Clock::duration time, const MovePace& pace) {
  for (const auto end = Clock::now() + time; pace(0, false);) {
    if (Clock::now() >= end) return true;
    std::this_thread::sleep_for(kMdsRetryDelay);
  }
  return false;
}

// One attempt, from beginMove to commitMove or endMove.
class Move {
 public:
  Move(Client& client, const MoveRequest& request, const MovePace& pace, bool clones,
       EncodingHistory& history)
      : client_(client),
        request_(request),
        pace_(pace),
        clones_(clones),
        history_(history),
        id_{request.inode, randomToken(request.unshare)},
        evicted_(client.files().layouts().evicted(request.inode.birthMdt())),
        records_(std::make_shared<MoveRecords>(request.dryRun ? nullptr : client.records(), id_)) {}

  MoveResult run() {
    // The target may become garbage only after the last change of it, which can outlive this call.
    const auto needsEnd = std::make_shared<std::atomic<bool>>(!request_.dryRun);
    Pending<Done> ended;
    changing_ = {nullptr, [&mds = client_.mds(), id = id_, needsEnd, records = records_,
                           done = ended.completion()](void* /*unused*/) {
                   if (*needsEnd) endMove(mds, id, [records, done](Status ended) { done(ended); });
                 }};
    auto result = beginAndCopy();
    if (result.error == 0) *needsEnd = false;
    if (result.error != 0 && state_.pause != 0)
      continueMove(client_.mds(), id_, MoveWriters::kContinue, [](const auto& /*state*/) {});
    changing_ = nullptr;
    const auto deadline = Clock::now() + kEndWaitMax;
    if (*needsEnd) (void)ended.wait([&] { return Clock::now() < deadline ? 0 : ETIMEDOUT; });
    if (result.error != 0 && result.error != EINTR && *evicted_) result.error = ECANCELED;
    return result;
  }

  bool hasCloneFailed() const { return hasCloneFailed_; }

 private:
  enum class Standing : uint8_t { kValid, kAsking, kCancelled };

  static uint64_t randomToken(bool unshares) {
    std::random_device device;
    return moveToken((uint64_t{device()} << 32) | device(), unshares);
  }

  MoveResult beginAndCopy() {
    const MoveStart start{.id = id_,
                          .target = request_.target,
                          .node = request_.node,
                          .rack = request_.rack,
                          .ifGeneration = request_.ifGeneration,
                          .dryRun = request_.dryRun,
                          .unshare = request_.unshare,
                          .sameChains = clones_,
                          .byAdministrator = request_.byAdministrator,
                          .encodeAs = request_.encodeAs,
                          .withClones = request_.withClones};
    if (auto begun = begin(start); begun.error != 0) return begun;
    if (request_.dryRun) return {.layout = state_.target};
    if (request_.mayCopy && !request_.mayCopy(state_.target, state_.source.attributes.sizeBytes))
      return moveFailure(EINTR);
    const MovePace pace = [this](uint64_t bytes, bool urgent) {
      return (urgent || !isCancelled()) && pace_(bytes, urgent);
    };
    const FileCopy::Parts parts{
        .data = client_.data(), .pace = pace, .evicted = evicted_, .changing = changing_};
    auto result = request_.encodeAs ? encode(parts) : copy(parts);
    if (result.error == EINTR && *standing_ == Standing::kCancelled && check() == 0)
      result = moveFailure(ECANCELED);
    result.bytesCopied = bytesCopied_;
    return result;
  }

  MoveResult begin(const MoveStart& start) {
    const auto deadline = Clock::now() + kCloseWaitMax;
    while (!update([&](auto answer) { beginMove(client_.mds(), start, std::move(answer)); })) {
      if (!request_.encodeAs) return moveFailure(state_.error, state_.message);
      if (state_.error != ETXTBSY || Clock::now() >= deadline) return refusal();
      if (!sleepUnlessCancelled(kMdsRetryDelay, pace_)) return moveFailure(EINTR);
    }
    if (!request_.encodeAs) return {};
    // An older MDS does not see the code in the request, and has begun an ordinary move.
    if (state_.target.code != request_.encodeAs) return encodingFailure(EOPNOTSUPP);
    if (!history_.first) history_.first = state_.source.attributes;
    return wasWritten(*history_.first, state_) ? encodingFailure(ETXTBSY) : MoveResult{};
  }

  MoveResult copy(const FileCopy::Parts& parts) {
    FileCopy objects(parts);
    const bool clones = clones_ && state_.clonable && !state_.source.layout->isEncoded();
    auto result = clones ? cloneObjects(objects) : MoveResult{};
    if (result.error == 0) result = copyAndCommit(objects);
    bytesCopied_ = objects.bytesCopied();
    return result;
  }

  MoveResult encode(const FileCopy::Parts& parts) {
    if (!EncodingPlan::suits(state_.target, state_.source.attributes.sizeBytes))
      return encodingFailure(EPROTO);
    FileEncoder encoder(parts, id_.inode, state_.target);
    const Status encoded = encoder.encode(*state_.source.layout);
    bytesCopied_ = encoder.bytesCopied();
    return encoded ? verifyAndCommit(encoder) : explain(encoded.error(), encoder);
  }

  // If only the ctime has changed, a writer may have died, so the comparison is repeated.
  MoveResult verifyAndCommit(FileEncoder& encoder) {
    std::optional<MoveState> verified;  // from before the last comparison
    for (int setbacks = 0; setbacks < kSetbacksMax; ++setbacks) {
      if (auto step = confirmUnwritten(MoveWriters::kContinue); step.error != 0) return step;
      if (!verified || !isUntouched(*verified, state_)) {
        verified = state_;
        if (const Status same = encoder.verify(*verified->source.layout); !same)
          return explain(same.error(), encoder);
      }
      auto step = confirmUnwritten(MoveWriters::kPause);
      if (step.error == 0 && !isUntouched(*verified, state_)) continue;
      if (step.error == 0) {
        const int error = swapLayout(encoder.existing());
        if (error == EHOSTDOWN || error == EIO)
          return leaveGroups("the MDS has not found all new fragments");
        step = error == 0 ? MoveResult{.layout = state_.target} : encodingFailure(error);
      }
      if (step.error != EAGAIN && step.error != ETIMEDOUT) return step;
    }
    return encodingFailure(EBUSY);
  }

  MoveResult confirmUnwritten(MoveWriters writers) {
    if (!advance(writers)) return refusal();
    return wasWritten(*history_.first, state_) ? encodingFailure(ETXTBSY) : MoveResult{};
  }

  MoveResult refusal() const { return encodingFailure(state_.error, state_.message); }

  // A writer, a removal and an interruption all make requests or comparisons fail.
  MoveResult explain(Errno error, const FileEncoder& encoder) {
    if (check() != 0) return moveFailure(EINTR);
    if (auto step = confirmUnwritten(MoveWriters::kContinue); step.error != 0) return step;
    if (error == Errno(EAGAIN) && !encoder.problem().empty()) return leaveGroups(encoder.problem());
    if (error == Errno(kSourceDiffers))
      return {EIO, "its data differs from its stored checksums; check it with `tfs mirror verify`"};
    return encodingFailure(error.code());
  }

  MoveResult leaveGroups(const std::string& problem) {
    spdlog::warn("inode {:#x}: abandoning an attempt to encode it: {}", id_.inode.value, problem);
    history_.groupProblem = problem;
    return moveFailure(ECANCELED);
  }

  // A clone that has failed may have left objects that are not durable, and the copy needs space
  // that this move was not promised. So the copy is a new move.
  MoveResult cloneObjects(FileCopy& copy) {
    const int error = copy.clone(state_).errnoOrZero();
    if (error == 0) return {};
    if (error == EINTR || error == EHOSTDOWN || *evicted_) return moveFailure(error);
    hasCloneFailed_ = true;
    return moveFailure(ECANCELED);
  }

  // A long pass must notice that a writer wants the file. This does not wait for the MDS.
  bool isCancelled() {
    if (*standing_ == Standing::kValid && Clock::now() >= nextCancelCheck_) {
      nextCancelCheck_ = Clock::now() + kCancelCheckInterval;
      *standing_ = Standing::kAsking;
      continueMove(client_.mds(), id_, MoveWriters::kContinue,
                   [standing = standing_, first = history_.first](const Result<MoveState>& state) {
                     const bool isWritten =
                         state && first &&
                         (state->error == 0 ? wasWritten(*first, *state) : state->error == ETXTBSY);
                     const bool isOver = isWritten || (state && state->error == ECANCELED);
                     *standing = isOver ? Standing::kCancelled : Standing::kValid;
                   });
    }
    return *standing_ == Standing::kCancelled;
  }

  MoveResult copyAndCommit(FileCopy& copy) {
    for (int setbacks = 0; setbacks < kSetbacksMax; ++setbacks) {
      auto step = catchUp(copy);
      if (step.error == 0) step = commit(copy);
      if (step.error != EAGAIN) return step;
      if (!advance(MoveWriters::kContinue)) return moveFailure(state_.error, state_.message);
    }
    return moveFailure(EBUSY);
  }

  // Copies while the file is in use. Afterwards `state_` is from before the last pass.
  MoveResult catchUp(FileCopy& copy) {
    for (int passes = 1;; ++passes) {
      const uint64_t before = copy.bytesCopied();
      if (const auto passed = copy.pass(state_); !passed) return explain(passed.error());
      if (!state_.written || copy.bytesCopied() - before <= kSmallPassBytes ||
          passes == kPassesBeforePause)
        return {};
      if (!advance(MoveWriters::kContinue)) return moveFailure(state_.error, state_.message);
    }
  }

  MoveResult commit(FileCopy& copy) {
    const MoveState copied = state_;
    if (!advance(request_.block ? MoveWriters::kBlock : MoveWriters::kPause))
      return moveFailure(state_.error == ETIMEDOUT ? EAGAIN : state_.error, state_.message);
    if (!isUntouched(copied, state_))
      if (const auto passed = copy.pass(state_); !passed) return explain(passed.error());
    if (const int error = swapLayout(copy.existing()); error != 0) return moveFailure(error);
    return {.layout = state_.target};
  }

  int swapLayout(StripeList existing) {
    Pending<Done> pending;
    commitMove(client_.mds(), id_, state_, std::move(existing),
               {.withClones = request_.withClones, .byAdministrator = request_.byAdministrator},
               pending.completion(changing_));
    return pending.wait([this] { return check(); }).errnoOrZero();
  }

  // The objects of a file that has been removed are missing too. An interrupted move loses its
  // grants.
  MoveResult explain(Errno error) {
    if ((error == Errno(EIO) || error == Errno(EACCES)) && !advance(MoveWriters::kContinue))
      return moveFailure(state_.error, state_.message);
    return moveFailure(error.code());
  }

  bool advance(MoveWriters writers) {
    return update(
        [&](auto answer) { continueMove(client_.mds(), id_, writers, std::move(answer)); });
  }

  // Replaces `state_` by the reply to a call, which is repeated while the MDS asks for that.
  bool update(const std::function<void(Answer<MoveState>)>& send) {
    for (const auto deadline = Clock::now() + kMdsWaitMax;;) {
      Pending<MoveState> pending;
      send(pending.completion(changing_));
      auto reply = pending.wait([&] { return Clock::now() < deadline ? check() : EAGAIN; });
      state_ = reply ? *std::move(reply) : MoveState{.error = reply.error().code()};
      if (state_.source.grant != 0) client_.inodes().grants()->add(id_.inode, state_.source.grant);
      if (state_.error == 0) records_->noteTarget(state_.target);
      if (state_.error != EAGAIN) return state_.error == 0;
      if (const int error = check(); error != 0 || Clock::now() >= deadline) {
        state_ = {.error = error != 0 ? error : EBUSY};
        if (error == 0) state_.message = "a server or a client that it needs does not respond";
        return false;
      }
      std::this_thread::sleep_for(kMdsRetryDelay);
    }
  }

  int check() const { return pace_(0, false) ? 0 : EINTR; }

  Client& client_;
  const MoveRequest& request_;
  const MovePace& pace_;
  const bool clones_;
  EncodingHistory& history_;
  const MoveId id_;
  const Misplaced evicted_;
  const std::shared_ptr<MoveRecords> records_;
  std::shared_ptr<void> changing_;  // ends the move when its last holder lets go
  MoveState state_;
  uint64_t bytesCopied_ = 0;
  bool hasCloneFailed_ = false;
  const std::shared_ptr<std::atomic<Standing>> standing_ =
      std::make_shared<std::atomic<Standing>>(Standing::kValid);
  Clock::time_point nextCancelCheck_ = Clock::now() + kCancelCheckInterval;
};

}  // namespace

MoveResult moveFile(Client& client, const MoveRequest& request, const MovePace& pace) {
  const auto& grants = client.inodes().grants();
  grants->pin(request.inode);
  const std::shared_ptr<void> pinned(nullptr, [&](void*) { grants->unpin(request.inode); });
  uint64_t bytesCopied = 0;
  bool clones = request.unshare;
  EncodingHistory history;
  for (int starts = 0; starts < kStartsMax; ++starts) {
    if (!std::exchange(history.groupProblem, {}).empty() &&
        !sleepUnlessCancelled(starts * kRegroupDelay, pace))
      return {EINTR, std::strerror(EINTR), bytesCopied};
    Move move(client, request, pace, clones, history);
    auto result = move.run();
    clones = clones && !move.hasCloneFailed();
    bytesCopied += result.bytesCopied;
    result.bytesCopied = bytesCopied;
    if (result.error != ECANCELED) return result;
  }
  if (!history.groupProblem.empty())
    return {EHOSTDOWN,
            "each attempt to encode it has failed, the last because " + history.groupProblem +
                "; see `tfs health`",
            bytesCopied};
  if (request.encodeAs) return {ETXTBSY, encodingFailure(ETXTBSY).message, bytesCopied};
  return {EBUSY, "it keeps being truncated, or its times keep being set; try later", bytesCopied};
}

}  // namespace trainfs::client
