// How many files, or other things, a command has looked at, for whoever waits at a terminal: on one
// line of standard error, from the second second on, below what the command prints, and gone at the
// end. Not shown where it would end up in a file.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

namespace trainfs::tfs {

class Progress {
 public:
  explicit Progress(const char* things = "files");
  ~Progress();
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;

  void look(uint64_t more = 1);

 private:
  using Clock = std::chrono::steady_clock;

  const char* const things_;
  const bool wanted_;
  uint64_t seen_ = 0;
  Clock::time_point next_;
};

// "[#####---------------] 25%", for a share from 0 to 1.
std::string progressBar(double share);
// ", 10.0 MiB/s, 30s left" for work that has done that share in `seconds`. Empty at its start.
std::string progressRate(double share, uint64_t doneBytes, double seconds);

// Shows any text on that line. It is cut to the width of a terminal.
void showProgress(const std::string& text);

// Before anything else is printed, which may be to the same terminal.
void hideProgress();

}  // namespace trainfs::tfs
