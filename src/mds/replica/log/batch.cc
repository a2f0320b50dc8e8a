#include "mds/replica/log/batch.h"

#include <algorithm>

#include "mds/state/model/command_record.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

bool isFull(const kj::Exception& exception) {
  return exception.getType() == kj::Exception::Type::OVERLOADED;
}

// False: a command failed and is marked; what it did to the transaction is unknown.
bool applyAll(Txn& txn, const std::vector<const Command*>& commands,
              std::vector<Applied>& results, const std::function<bool()>& stopsAtDamage) {
  for (size_t i = 0; i < commands.size(); ++i) {
    if (results[i].failure != nullptr) continue;
    try {
      results[i].outcome = apply(*commands[i], txn);
    } catch (const StoreBroken&) {
      throw;  // no property of the command: applied again, it might succeed
    } catch (Corruption& corruption) {
      if (stopsAtDamage()) throw;
      results[i].failure = kj::Exception(kj::mv(corruption));
      return false;
    } catch (kj::Exception& exception) {
      if (isFull(exception)) throw;
      spdlog::error("cannot apply a command: {}", exception.getDescription().cStr());
      results[i].failure = kj::mv(exception);
      return false;
    }
  }
  return true;
}

void commitEntry(Txn& txn, size_t commands, Time now, const LogPosition& at) {
  setApplied(txn, appliedCount(txn) + commands, now);
  setPosition(txn, at);
  txn.commit();
}

// The others of the batch must not notice one that fails: they are applied again without it.
std::vector<Applied> applyCommands(Store& store, const std::vector<const Command*>& commands,
                                   const LogPosition& at,
                                   const std::function<bool()>& stopsAtDamage) {
  std::vector<Applied> results(commands.size());
  for (;;) {
    auto txn = store.begin();
    if (!applyAll(*txn, commands, results, stopsAtDamage)) continue;
    commitEntry(*txn, commands.size(), commands.back()->now, at);
    return results;
  }
}

}  // namespace

// Without other replicas, a command that meets a damaged page fails, and its caller learns that.
std::vector<Applied> applyBatch(Store& store, const std::vector<const Command*>& commands,
                                const LogPosition& at) {
  return applyCommands(store, commands, at, [&] { return store.damage().stopsReplica(); });
}

std::optional<std::vector<Applied>> tryApplyShort(Store& store,
                                                  const std::vector<Command>& commands,
                                                  const LogPosition& at) {
  std::vector<Applied> results;
  try {
    const auto txn = store.beginShort();
    if (txn == nullptr) return std::nullopt;
    for (const auto& command : commands) results.push_back({apply(command, *txn), nullptr});
    commitEntry(*txn, commands.size(), commands.back().now, at);
  } catch (...) {
    return std::nullopt;
  }
  return results;
}

bool needsCheckpoint(const std::vector<Command>& commands) {
  return std::ranges::any_of(commands, [](const Command& command) {
    const auto* op = std::get_if<StoreKeysOp>(&command.op);
    const auto isAuthorities = [](const auto& record) { return record.first == kAuthoritiesKey; };
    return op != nullptr && std::ranges::any_of(op->records, isAuthorities);
  });
}

bool applyEntry(Store& store, const LogEntry& entry, uint64_t index) {
  LogPosition at{index, entry.term};
  if (entry.kind == LogEntry::Kind::kCommands) {
    std::vector<Command> commands;
    for (auto bytes : commandsIn(entry)) commands.push_back(decodeCommand(bytes));
    std::vector<const Command*> all;
    for (auto& command : commands) all.push_back(&command);
    applyCommands(store, all, at, [] { return true; });  // they may have been acknowledged
    return needsCheckpoint(commands);
  }
  auto txn = store.begin();
  if (entry.kind == LogEntry::Kind::kMembers) setMembers(*txn, index, *entry.bytes);
  setPosition(*txn, at);
  txn->commit();
  return entry.kind == LogEntry::Kind::kMembers;  // it also saves the ReplicaGroup
}

}  // namespace trainfs::mds
