// A round through the trash, with any request and cursor, by a user or a tenant. It gives an errno
// or a plan that can be applied, leaves the store consistent, and gives a stranger nothing of a
// private directory. The messages between MDTs are refused, or are the same after a round trip.
#include <sys/stat.h>

#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lib/cpp/mem_store.h"
#include "lib/cpp/store_problems.h"
#include "mds/maintenance/trash/trash_plan.h"
#include "mds/maintenance/trees/tree_plan.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"
#include "refusal.h"
#include "striping/placement.h"
#include "target.h"

using namespace trainfs;
using namespace trainfs::mds;
using fuzz::require;

namespace {

// A step has the verb, the user, and the number of the wait at which it stops; then the request.
constexpr size_t kStepBytes = 3;
constexpr char kVerbs = 3;
const Identity kOwner{1000, 1000, {}}, kStranger{2000, 2000, {}};
const std::array<Identity, 3> kUsers = {kOwner, kStranger, Identity{}};

struct Trash {
  MemStore store;
  InodeId home, secrets;
  std::vector<InodeId> inodes;
  std::vector<Operation> removals;  // each directory comes before its entries
  Time now{1000, 0};

  Trash() {
    const auto txn = store.begin();
    format(*txn, "trainfs", 0, now);
    change(*txn, RaiseLevelOp{kLevelTrash, kLevelTrash});
    home = make(*txn, kRootInode, "home", S_IFDIR | 0777);
    removals.clear();
    for (uint64_t removal = 1; removal <= 2; ++removal) {
      const InodeId top = make(*txn, home, "top", S_IFDIR | 0777);
      const InodeId inner = make(*txn, top, "inner", S_IFDIR | 01777);
      change(*txn, LinkOp{make(*txn, inner, "linked", S_IFREG | 0644), top, "link"});
      removals.emplace_back(UnlinkOp{.parent = top, .name = "link"});
      secrets = make(*txn, make(*txn, top, "closed", S_IFDIR | 0700), "open", S_IFDIR | 0777);
      make(*txn, secrets, "secret", S_IFIFO | 0666);
      for (; !removals.empty(); removals.pop_back()) change(*txn, removals.back(), removal);
    }
    make(*txn, make(*txn, home, "top", S_IFDIR | 0755), "inner", S_IFREG | 0644);
    txn->commit();
  }

  void change(Txn& txn, Operation op, uint64_t removal = 0) {
    ++now.seconds;
    Command command{.identity = kOwner, .now = now, .op = std::move(op)};
    if (removal != 0) command.trashing = {.removals = {removal}, .time = now};
    require(apply(command, txn).error == 0);
  }
  InodeId make(Txn& txn, InodeId parent, const char* name, uint32_t mode) {
    CreateOp op{.parent = parent, .name = name, .mode = mode, .newInode = nextInode(txn)};
    if (S_ISREG(mode)) op.layout = striping::defaultLayout();
    change(txn, op);
    if (S_ISDIR(mode))
      removals.emplace_back(RmdirOp{.parent = parent, .name = name});
    else
      removals.emplace_back(UnlinkOp{.parent = parent, .name = name});
    return inodes.emplace_back(op.newInode);
  }
};

Trash& trash() {
  static Trash made;
  return made;
}

std::optional<TrashWalkPart> partOf(std::string_view input) {
  auto request =
      input.size() < kStepBytes ? std::nullopt : decodeTrashRequest(input.substr(kStepBytes));
  if (!request) return std::nullopt;
  const Identity& identity = kUsers.at(static_cast<uint8_t>(input[1]) % kUsers.size());
  const InodeId home = trash().home, target = request->to.empty() ? home : kNoInode;
  return TrashWalkPart{.verb = static_cast<TrashVerb>(static_cast<uint8_t>(input[0]) % kVerbs),
                       .request = *std::move(request),
                       .destination = home,
                       .identity = identity,
                       .isRestricted = identity.uid == 0,
                       .frame = {.directory = home, .target = target}};
}

Result<TrashPlan> planOf(const TrashWalkPart& part, int stopsAt) {
  TrashSurroundings surroundings;
  surroundings.isBusy = [&stopsAt](InodeId) { return --stopsAt == 0; };
  return planTrashRound(*trash().store.snapshot(), part, surroundings);
}

void checkStep(const TrashWalkPart& part, int stopsAt) {
  auto plan = planOf(part, stopsAt);
  if (!plan) return;
  require(decodeTrashPage(encodeTrashPage(plan->page)).has_value());
  require(!plan->joint && !plan->handOver && !plan->wantedKept && !plan->wantedPlace);
  require(part.verb != TrashVerb::kList || plan->actions.empty());
  const auto before = trash().store.snapshot();
  InodeId next = nextInode(*before);
  numberNewInodes(plan->actions, [&] { return InodeId{next.value++}; });
  const auto txn = trash().store.begin();  // never committed
  const Command command{.identity = part.identity,
                        .now = {trash().now.seconds + 1, 0},
                        .op = TrashOp{std::move(plan->actions)}};
  require(apply(command, *txn).error == 0);
  require(problemsOf(*txn).empty());
  if (part.identity.uid != kStranger.uid) return;
  for (const auto& line : plan->page.lines) require(!line.path.ends_with("secret"));
  const auto prefix = removedNamesPrefix(trash().secrets);
  require(keysOf(*txn, prefix) == keysOf(*before, prefix));
}

template <typename Message>
std::optional<Message> checkMessage(std::string_view input, Message (*decode)(std::string_view),
                                    std::string (*encode)(const Message&)) {
  std::optional<Message> message;
  fuzz::mayRefuse([&] { message = decode(input); });
  if (message) require(encode(decode(encode(*message))) == encode(*message));
  return message;
}

}  // namespace

// Each verb and user, at the start and at the cursors of some early stops.
std::vector<std::string> fuzz::seeds() {
  std::vector<std::string> seeds;
  for (char kind = 0; kind < kVerbs * static_cast<char>(kUsers.size()); ++kind) {
    const std::string step{kind, static_cast<char>(kind / kVerbs), 0};
    for (const TrashRequest& first :
         {TrashRequest{}, TrashRequest{.path = "top/inner", .to = "back", .filter = {1}}}) {
      seeds.push_back(step + encodeTrashRequest(first));
      const auto part = partOf(seeds.back());
      seeds.push_back(encodeTrashWalkPart(*part));
      for (const int stopsAt : {4, 9, 16}) {
        const auto plan = planOf(*part, stopsAt);
        TrashRequest next = first;
        next.cursor = plan->page.cursor;
        seeds.push_back(step + encodeTrashRequest(next));
        seeds.push_back(encodeTrashWalkResult({plan->page}));
      }
    }
  }
  for (const InodeId inode : trash().inodes)
    seeds.push_back(encodeKeptFacts(
        describeKept(*trash().store.snapshot(), inode, [](ChainId) { return false; })));
  return seeds;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto input = fuzz::text(data, size);
  if (const auto part = partOf(input)) checkStep(*part, data[2]);
  if (const auto part = checkMessage(input, decodeTrashWalkPart, encodeTrashWalkPart))
    (void)planOf(*part, 0);
  checkMessage(input, decodeTrashWalkResult, encodeTrashWalkResult);
  checkMessage(input, decodeKeptFacts, encodeKeptFacts);
  return 0;
}
