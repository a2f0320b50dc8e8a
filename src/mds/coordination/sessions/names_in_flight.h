// Names and inodes that mutations are about to change, so that the store may be out of date for
// them. Mutations of one name run one at a time, in order of arrival: each sees in the store what
// the one before it did. An open waits for the removal of its inode. No I/O. Owned by the MDS event
// loop.
#pragma once

#include <kj/async.h>

#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "mds/base/condition.h"
#include "trainfs/types.h"

namespace trainfs::mds {

class NamesInFlight {
 public:
  // Holds the names and inodes of one mutation until it is applied and its effects are in the open
  // table.
  class Hold {
   public:
    Hold() = default;
    Hold(Hold&&) = default;
    Hold& operator=(Hold&&) = delete;
    ~Hold() { release(); }

    // Joins the name's queue. Join all queues in one turn of the event loop, so that they agree on
    // the order and cannot deadlock.
    void name(InodeId parent, std::string_view name);
    // It is the first in all its queues.
    bool isFirst() const;
    kj::Promise<void> untilFirst();
    void doom(InodeId inode);  // may be gone afterwards
    void release();

   private:
    friend class NamesInFlight;
    using Queue = std::list<Condition>;  // each is notified when it becomes the first
    struct Doomed {
      uint32_t holds = 0;
      Condition released;
    };
    struct State {
      std::unordered_map<std::string, Queue> names;
      std::unordered_map<InodeId, Doomed> doomed;
    };
    struct Place {
      std::string key;
      Queue* queue;
      Queue::iterator at;
    };
    explicit Hold(std::shared_ptr<State> state) : state_(std::move(state)) {}

    std::shared_ptr<State> state_;
    std::vector<Place> places_;
    std::vector<InodeId> doomed_;
  };

  Hold hold() { return Hold(state_); }
  bool doomed(InodeId inode) const { return state_->doomed.contains(inode); }
  bool anyDoomed() const { return !state_->doomed.empty(); }
  // Resolves when the inode, which is doomed now, has stopped being so.
  kj::Promise<void> changed(InodeId inode) { return state_->doomed.at(inode).released.wait(); }

 private:
  // Shared: a request that outlives the server lets go of its names later.
  std::shared_ptr<Hold::State> state_ = std::make_shared<Hold::State>();
};

}  // namespace trainfs::mds
