// Inodes in which changes of several MDTs are under way: no other change of names may touch them
// meanwhile. No I/O. Owned by the MDS event loop.
#pragma once

#include <memory>
#include <set>

#include "mds/base/condition.h"
#include "trainfs/types.h"

namespace trainfs::mds {

class PromisedInodes {
 public:
  // Held for as long as they are not to be touched.
  class Hold {
   public:
    Hold() = default;
    Hold(Hold&&) = default;
    Hold& operator=(Hold&& other) noexcept {
      std::swap(state_, other.state_);
      std::swap(inodes_, other.inodes_);
      return *this;
    }
    ~Hold();

   private:
    friend class PromisedInodes;
    struct State {
      std::set<InodeId> taken;
      Condition changed;
    };
    Hold(std::shared_ptr<State> state, std::set<InodeId> inodes)
        : state_(std::move(state)), inodes_(std::move(inodes)) {}
    std::shared_ptr<State> state_;
    std::set<InodeId> inodes_;
  };

  bool any() const { return !state_->taken.empty(); }
  bool has(InodeId inode) const { return state_->taken.contains(inode); }
  bool hasAny(const std::set<InodeId>& inodes) const;
  // None of them may be taken.
  Hold take(std::set<InodeId> inodes);
  kj::Promise<void> changed() { return state_->changed.wait(); }

 private:
  // Shared: a request that outlives the server lets go of its inodes later.
  std::shared_ptr<Hold::State> state_ = std::make_shared<Hold::State>();
};

}  // namespace trainfs::mds
