// The messages between the supervisor and a client process, over a pair of sockets. A supervisor
// lives as long as its mount, so later releases must keep to this protocol; see
// docs/formats/client-records.md.
#pragma once

#include <pthread.h>

#include <chrono>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "trainfs/base/descriptor.h"

namespace trainfs::client {

// The first argument of a successor. It finds its channel at this descriptor.
inline constexpr const char* kTakeOverFlag = "--take-over";
inline constexpr int kSuccessorChannel = 3;

struct ChannelMessage {
  enum class Type : char {
    // From a client:
    kServing = 'R',  // of the first one with the descriptors of MountDescriptors
    kPrepare = 'P',  // start a successor
    kCancel = 'C',   // end it again
    kLeaving = 'L',  // the sender exits now, and the successor shall take over
    kEnding = 'E',   // the mount ends, and needs no successor
    // From a successor, and passed on to the client that has asked for it:
    kStandingBy = 'S',
    kFailed = 'F',  // the text says why
    // To a successor:
    kInherit = 'I',   // with the lifeline, and then the descriptors of MountDescriptors
    kGo = 'G',        // the predecessor has ended
    kGoWarily = 'W',  // the same, but several have crashed in a row
  };
  Type type = Type::kFailed;
  std::string text = {};
  std::vector<Descriptor> descriptors = {};
};

class Channel {
 public:
  static constexpr size_t kTextBytesMax = 2048, kDescriptorsMax = 8;

  Channel() = default;
  explicit Channel(Descriptor socket) : socket_(std::move(socket)) {}
  static std::pair<Channel, Channel> makePair();  // throws std::system_error

  int descriptor() const { return *socket_; }
  // A longer text is cut. False: the other side is gone.
  bool send(ChannelMessage::Type type, const std::string& text = {},
            const std::vector<int>& descriptors = {}) const;
  // Nothing: the other side is gone, or has sent nothing within `timeout`. A negative one is
  // endless.
  std::optional<ChannelMessage> receive(std::chrono::milliseconds timeout) const;

 private:
  Descriptor socket_;
};

// Shows that the main thread of a client has ended. waitpid(2) does not: another thread can stay in
// the kernel until a successor replies to the request that it waits for. It is a robust mutex in
// shared memory.
class Lifeline {
 public:
  // Both throw std::system_error.
  Lifeline();
  explicit Lifeline(Descriptor file);
  ~Lifeline();
  Lifeline(const Lifeline&) = delete;
  Lifeline& operator=(const Lifeline&) = delete;

  int descriptor() const { return *file_; }
  // On the client's main thread. The object must then live as long as the process.
  void hold() { pthread_mutex_lock(mutex_); }
  // For the supervisor. False while the client has not called hold() yet.
  bool isCut(std::chrono::milliseconds timeout);

 private:
  Descriptor file_;
  pthread_mutex_t* mutex_ = nullptr;
  bool isCut_ = false;
};

// What the supervisor keeps for successors. Without `device` there can be none.
struct MountDescriptors {
  Descriptor abort;  // see openAbortFile(); it may be absent
  Descriptor device, records;

  // The text of the message has one letter for each descriptor.
  static MountDescriptors from(ChannelMessage& message);
  static void send(const Channel& channel, ChannelMessage::Type type, int lifeline, int abort,
                   int device, int records);
};
// The descriptor that the message has for that letter, or none.
Descriptor takeDescriptor(ChannelMessage& message, char letter);
inline constexpr char kLifelineLetter = 'l';

}  // namespace trainfs::client
