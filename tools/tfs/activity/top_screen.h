// The terminal while `tfs top` owns it: the alternate screen, and keys without Enter. The
// destructor restores it, and so does a signal that ends or stops the process. One at a time.
#pragma once

#include <chrono>
#include <string>
#include <vector>

namespace trainfs::tfs {

class TopScreen {
 public:
  static bool isAvailable();

  TopScreen();
  ~TopScreen();
  TopScreen(const TopScreen&) = delete;
  TopScreen& operator=(const TopScreen&) = delete;

  // The lines must be printable. They are cut to the size of the terminal.
  static void draw(const std::vector<std::string>& lines, const std::string& footer);

  static constexpr int kTimeout = -1, kRedraw = -2;
  // A key, kTimeout, or kRedraw after the terminal has changed. A closed terminal types 'q'.
  static int waitForKey(std::chrono::steady_clock::time_point until);
};

}  // namespace trainfs::tfs
