#include "admin/output/progress.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cinttypes>
#include <cstdio>
#include <utility>

#include "admin/output/durations.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"

namespace trainfs::tfs {
namespace {

constexpr std::chrono::seconds kFirstAfter{1};
constexpr std::chrono::milliseconds kAgainAfter{200};

bool shown = false;  // the terminal's last line is ours
bool replaced = false;  // the command shows its own text instead of a count

}  // namespace

Progress::Progress(const char* things)
    : things_(things), wanted_(isatty(STDERR_FILENO)), next_(Clock::now() + kFirstAfter) {}

Progress::~Progress() {
  hideProgress();
}

void Progress::look(uint64_t more) {
  seen_ += more;
  if (!wanted_ || replaced) return;
  auto now = Clock::now();
  if (now < next_) return;
  next_ = now + kAgainAfter;
  shown = true;
  std::fprintf(stderr, "%" PRIu64 " %s\r", seen_, things_);
}

std::string progressBar(double share) {
  constexpr size_t kColumns = 20;
  const size_t filled = std::min(static_cast<size_t>(share * kColumns), kColumns);
  return "[" + std::string(filled, '#') + std::string(kColumns - filled, '-') + "] " +
         std::to_string(static_cast<int>(share * 100)) + "%";
}

std::string progressRate(double share, uint64_t doneBytes, double seconds) {
  if (share == 0 || seconds <= 0) return {};
  const auto rate = static_cast<uint64_t>(static_cast<double>(doneBytes) / seconds);
  const auto left = static_cast<uint64_t>(std::min(seconds * (1 - share) / share, 1e9));
  return ", " + formatBytes(rate) + "/s, " + formatDuration(left) + " left";
}

void showProgress(const std::string& text) {
  if (!isatty(STDERR_FILENO)) return;
  winsize size{};
  int columns = ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : 80;
  shown = replaced = true;
  std::fprintf(stderr, "\033[K%.*s\r", columns - 1, printable(text).c_str());
}

void hideProgress() {
  if (std::exchange(shown, false)) std::fputs("\033[K", stderr);
}

}  // namespace trainfs::tfs
