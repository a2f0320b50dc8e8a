// A running restic, which the kernel kills if the calling thread ends. Its output comes through
// pipes, so that any number of errors takes bounded memory. The functions throw Failure.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "trainfs/base/descriptor.h"

namespace trainfs::tfs {

struct PipeEnds {
  PipeEnds();
  Descriptor reader, writer;
};

class ResticProcess {
 public:
  using Deadline = std::optional<std::chrono::steady_clock::time_point>;
  struct Launch {
    std::vector<std::string> arguments;  // the first is the program's path
    std::vector<std::string> environment;
    std::string directory;
    std::vector<int> inherited = {};  // they become its descriptors 3, 4, ...
  };

  // `takeError` gets each line of standard error. It returns false to interrupt the program.
  ResticProcess(Launch launch, std::function<bool(const std::string&)> takeError);
  // Interrupts the program, so that it removes its lock, and kills it if it does not end.
  ~ResticProcess();
  ResticProcess(const ResticProcess&) = delete;
  ResticProcess& operator=(const ResticProcess&) = delete;

  // Reads output until `fd` has one of the poll(2) events. False: the program has ended, or the
  // deadline has passed.
  bool await(int fd, short events, Deadline deadline = std::nullopt);
  bool hasEnded() const { return !output_ && !errors_; }
  // The exit status, 128 + N after signal N, or nothing at the deadline. Call it only once.
  std::optional<int> finish(Deadline deadline = std::nullopt);
  std::string takeOutput() { return std::move(outputText_); }

 private:
  void readErrors();

  std::function<bool(const std::string&)> takeError_;
  Descriptor output_, errors_;
  std::string outputText_, errorLine_;
  pid_t pid_ = -1;
  bool isInterrupted_ = false;
};

}  // namespace trainfs::tfs
