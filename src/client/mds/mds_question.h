// A call that asks the MDS something, and hands on what it answers. MDS thread, once it is put into
// the inbox.
#pragma once

#include <kj/exception.h>
#include <spdlog/spdlog.h>

#include <type_traits>
#include <utility>

#include "client/mds/mds_call.h"
#include "client/mds/mds_wire.h"
#include "trainfs/base/exception_words.h"

namespace trainfs::client {

// Hands an answer on exactly once.
template <typename T>
class Once {
 public:
  explicit Once(Answer<T> answer) : answer_(std::move(answer)) {}
  void operator()(Result<T> result) {
    if (auto answer = std::exchange(answer_, nullptr)) answer(std::move(result));
  }

 private:
  Answer<T> answer_;
};

// The value that an error-or-value response carries. What cannot be decoded is a broken peer: EIO,
// told once.
template <typename Response, typename Decode>
auto take(Response& response, Decode& decode) -> Result<decltype(decode(response))> {
  // That a name does not exist is an answer.
  constexpr bool kMayBeAbsent = std::is_same_v<decltype(decode(response)), LookedUp>;
  int error = response.getError();
  if (error != 0 && !(kMayBeAbsent && error == ENOENT)) return Errno(error);
  try {
    return decode(response);
  } catch (const kj::Exception& exception) {
    spdlog::error("malformed reply from the MDS: {}", words(exception));
    return Errno(EIO);
  }
}

// Decoders for replies that have nothing but an error, and for those that have a node.
inline constexpr auto kNoResult = [](const auto& /*reply*/) { return Done{}; };
inline constexpr auto kNodeResult = [](const auto& reply) { return decodeNode(reply.getNode()); };

// A question: changes nothing (or is idempotent by nature), may be asked any number of times.
template <typename T, typename Ask, typename Decode>
class Question final : public MdsCall {
 public:
  Question(MdsCallKind kind, Ask ask, Decode decode, Answer<T> answer)
      : MdsCall(kind),
        ask_(std::move(ask)),
        decode_(std::move(decode)),
        answer_(std::move(answer)) {}

  kj::Promise<void> send(rpc::Session::Client& session, HeldLeases& leases) override {
    auto response = co_await ask_(session);
    if constexpr (requires { response.getError(); }) {
      noteTimes(response, response.getError());
      auto told = take(response, decode_);
      if constexpr (requires { leases.note(*told); })
        if (told) leases.note(*told);
      answer_(std::move(told));
    } else {
      noteTimes(response, 0);
      answer_(decode_(response));
    }
  }
  void fail(int code) override { answer_(Errno(code)); }

 private:
  Ask ask_;
  Decode decode_;
  Once<T> answer_;
};

template <typename T, typename Ask, typename Decode>
std::unique_ptr<MdsCall> makeQuestion(MdsCallKind kind, Ask ask, Decode decode, Answer<T> answer) {
  return std::make_unique<Question<T, Ask, Decode>>(kind, std::move(ask), std::move(decode),
                                                    std::move(answer));
}

// A question about an inode. `fill` sets the other fields of the request.
template <typename Params, typename Results, typename Fill = std::identity>
auto about(InodeId inode,
           capnp::Request<Params, Results> (rpc::Session::Client::*question)(
               kj::Maybe<capnp::MessageSize>),
           Fill fill = {}) {
  return [=, fill = std::move(fill)](rpc::Session::Client& session) {
    auto request = (session.*question)(nullptr);
    request.setInode(inode.value);
    (void)fill(request);
    return request.send();
  };
}

// Has its turn when a change of the inode would have.
class Settled final : public MdsCall {
 public:
  Settled(InodeId inode, Answer<Done> answer) : answer_(std::move(answer)) { touched = {inode}; }
  kj::Promise<void> send(rpc::Session::Client&, HeldLeases&) override {
    answer_(Done{});
    return kj::READY_NOW;
  }
  void fail(int code) override { answer_(Errno(code)); }

 private:
  Once<Done> answer_;
};

}  // namespace trainfs::client
