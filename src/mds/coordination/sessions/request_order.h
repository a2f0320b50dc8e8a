// Keeps the order of a session's messages while one of them waits for pages of the store. It covers
// the messages that change state: mutations, opens, releases and replies to recalls. Used only by
// the MDS event loop.
#pragma once

#include <kj/async.h>

#include <list>
#include <optional>
#include <utility>

#include "mds/base/condition.h"

namespace trainfs::mds {

class RequestOrder {
 public:
  // A position in the line. The next message goes on after it is destroyed.
  class Place {
   public:
    explicit Place(std::list<Condition>& line) : line_(line), at_(line.emplace(line.end())) {}
    ~Place() {
      line_.erase(at_);
      if (!line_.empty()) line_.front().notify();
    }
    KJ_DISALLOW_COPY_AND_MOVE(Place);

    bool isFirst() const { return at_ == line_.begin(); }
    kj::Promise<void> changed() { return at_->wait(); }

   private:
    std::list<Condition>& line_;
    const std::list<Condition>::iterator at_;
  };

  bool isEmpty() const { return line_.empty(); }

  // Nothing: the message may go on at once. Otherwise the promise resolves after `pages` and all
  // earlier messages. The caller drops its result, and acts in the same turn of the event loop.
  // This object must outlive the promise.
  std::optional<kj::Promise<kj::Own<Place>>> enter(std::optional<kj::Promise<void>> pages = {}) {
    if (!pages && isEmpty()) return std::nullopt;
    return wait(kj::heap<Place>(line_), pages ? *std::move(pages) : kj::READY_NOW);
  }

 private:
  static kj::Promise<kj::Own<Place>> wait(kj::Own<Place> place, kj::Promise<void> pages) {
    co_await pages;
    while (!place->isFirst()) co_await place->changed();
    co_return kj::mv(place);
  }

  std::list<Condition> line_;
};

}  // namespace trainfs::mds
