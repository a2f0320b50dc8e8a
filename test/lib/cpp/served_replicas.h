// Three replicas of an MDT, each on files of its own below one directory, which write to each other
// in memory. Made, one of them leads, and its store has whatever was answered before.
#pragma once

#include <kj/async-io.h>
#include <kj/debug.h>

#include <filesystem>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "mds/replica/log/journal_writer.h"
#include "mds/state/ops/state_machine.h"

namespace trainfs::mds {

class ServedReplicas {
 public:
  static constexpr uint64_t kSegmentBytes = kMiB;  // of the log: nobody needs a copy of a store
  static constexpr bool kElects = true;
  static void format(const std::string& directory, const LmdbOptions& options) {
    for (auto& self : members()) {
      auto own = placeOf(directory, self);
      std::filesystem::create_directory(own);
      auto store = LmdbStore::open(own, options);
      auto txn = store->begin();
      mds::format(*txn, "trainfs", 0, {1, 0});
      setMembers(*txn, kFirstPosition.index, encodeMembers(members()));
      setPosition(*txn, kFirstPosition);
      txn->commit();
    }
  }

  ServedReplicas(kj::AsyncIoContext& io, const std::string& directory,
                 const JournalOptions& options)
      : port_(io.unixEventPort),
        timer_(io.provider->getTimer()),
        nodes_(start(directory, options)),
        leader_(elected(io.waitScope)),
        log(leader_.replica) {}
  ~ServedReplicas() { letters_ = nullptr; }  // before those whom they reach
  Store& store() { return leader_.journal->store(); }

 private:
  static constexpr kj::Duration kPatience = 60 * kj::SECONDS, kLook = 2 * kj::MILLISECONDS;

  static Members members() {
    return {{.id = 1, .address = "a"}, {.id = 2, .address = "b"}, {.id = 3, .address = "c"}};
  }
  static std::string placeOf(const std::string& directory, const Member& self) {
    return directory + "/" + self.address;
  }

  struct Node final : ReplicaPeers {
    Node(ServedReplicas& all, const Member& self, const std::string& directory,
         const JournalOptions& options)
        : all(all),
          journal(Journal::open(placeOf(directory, self), options, self)),
          writer(*journal, all.port_),
          replica(writer, *this, all.timer_, all.timer_,
                  {.self = self,
                   .electionTimeout = std::chrono::milliseconds(60),
                   .heartbeat = std::chrono::milliseconds(10),
                   .seed = static_cast<uint32_t>(self.id)}) {}
    void send(const Member& to, ReplicaLetter letter) override {
      all.letters_->add(kj::evalLater([this, to = to.id, letter = std::move(letter)]() mutable {
        if (to <= all.nodes_.size()) all.nodes_[to - 1]->replica.receive(std::move(letter));
      }));
    }
    ServedReplicas& all;
    std::unique_ptr<Journal> journal;
    JournalWriter writer;
    Replica replica;
  };
  struct Errors final : kj::TaskSet::ErrorHandler {
    void taskFailed(kj::Exception&& e) override { kj::throwFatalException(kj::mv(e)); }
  };

  using Nodes = std::vector<std::unique_ptr<Node>>;

  Nodes start(const std::string& directory, const JournalOptions& options) {
    Nodes nodes;
    for (auto& self : members())
      nodes.push_back(std::make_unique<Node>(*this, self, directory, options));
    return nodes;
  }
  Node& elected(kj::WaitScope& scope) {
    for (auto deadline = timer_.now() + kPatience; timer_.now() < deadline;) {
      timer_.afterDelay(kLook).wait(scope);
      for (auto& node : nodes_)
        if (node->replica.serve()) return *node;
    }
    KJ_FAIL_REQUIRE("no replica leads");
  }

  kj::UnixEventPort& port_;
  kj::Timer& timer_;
  Errors errors_;
  kj::Own<kj::TaskSet> letters_ = kj::heap<kj::TaskSet>(errors_);
  Nodes nodes_;
  Node& leader_;

 public:
  Replica& log;  // the leader
};

}  // namespace trainfs::mds
