// Going into the background: the caller's process ends when the mount serves, or with the reason
// why it does not.
#pragma once

#include <chrono>
#include <string>

namespace trainfs::client {

class Daemon {
 public:
  // Forks, unless `foreground`; before there are any threads. The parent does not return: it waits
  // for ready() or failed() of the child, at most `patience`, and ends with status 0 or 1. Then
  // nothing is left at `mountPoint`, even if the child was killed.
  Daemon(bool foreground, std::chrono::seconds patience, const std::string& mountPoint);

  // For each process of a mount that serves. In the background, it leaves the caller's session, and
  // logs to syslog if `logFile` is empty.
  static void detach(bool foreground, const std::string& logFile);
  void detach(const std::string& logFile) const { detach(foreground_, logFile); }
  // Lets the caller's process end.
  void ready();
  // For a forked process that will not call ready().
  void disown();
  // Prints the reason and ends the process.
  // `isTemporary`: a later attempt can succeed; see mounting/attempt.h.
  [[noreturn]] void failed(const std::string& reason, bool isTemporary = false);

 private:
  [[noreturn]] void waitForChild(int child, int pipe, std::chrono::seconds patience,
                                 const std::string& mountPoint);

  bool foreground_;
  int readyPipe_ = -1;
};

}  // namespace trainfs::client
