#include "tfs/activity/top_screen.h"

#include <poll.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <string_view>

#include "admin/output/table.h"

namespace trainfs::tfs {
namespace {

termios savedTerminal;  // signal handlers read it

// `stdout` escapes control sequences.
void sendToTerminal(std::string_view text) {
  while (!text.empty()) {
    const ssize_t written = write(STDOUT_FILENO, text.data(), text.size());
    if (written < 0 && errno != EINTR) return;
    text.remove_prefix(std::max<ssize_t>(written, 0));
  }
}

void takeTerminal() {
  termios keys = savedTerminal;
  keys.c_lflag &= ~(ICANON | ECHO);
  keys.c_cc[VMIN] = 1;
  tcsetattr(STDIN_FILENO, TCSANOW, &keys);
  sendToTerminal("\x1b[?1049h\x1b[?25l");
}

void releaseTerminal() {
  sendToTerminal("\x1b[?25h\x1b[?1049l");
  tcsetattr(STDIN_FILENO, TCSANOW, &savedTerminal);
}

void onTerminalSignal(int signal) {
  if (signal == SIGWINCH) return;  // it only interrupts the wait
  const int error = errno;
  releaseTerminal();
  if (signal != SIGTSTP) _exit(signal == SIGINT ? 0 : 128 + signal);
  raise(SIGSTOP);
  takeTerminal();
  errno = error;
}

void handleTerminalSignals(void (*handler)(int)) {
  for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP, SIGWINCH})
    std::signal(signal, handler);
}

}  // namespace

bool TopScreen::isAvailable() {
  const char* kind = std::getenv("TERM");
  return isatty(STDIN_FILENO) != 0 && isatty(STDOUT_FILENO) != 0 && kind != nullptr &&
         std::string_view(kind) != "dumb";
}

TopScreen::TopScreen() {
  tcgetattr(STDIN_FILENO, &savedTerminal);
  handleTerminalSignals(onTerminalSignal);
  takeTerminal();
}

TopScreen::~TopScreen() {
  handleTerminalSignals(SIG_DFL);
  releaseTerminal();
}

void TopScreen::draw(const std::vector<std::string>& lines, const std::string& footer) {
  winsize size{};
  if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_row < 2 || size.ws_col < 2)
    size = {.ws_row = 24, .ws_col = 80};
  std::string text = "\x1b[H";
  for (size_t row = 0; row + 1 < size.ws_row; ++row)
    text += (row < lines.size() ? cutToWidth(lines[row], size.ws_col - 1) : "") + "\x1b[K\n";
  sendToTerminal(text + "\x1b[7m" + cutToWidth(footer, size.ws_col - 1) + "\x1b[m\x1b[K");
}

int TopScreen::waitForKey(std::chrono::steady_clock::time_point until) {
  const auto left =
      std::chrono::ceil<std::chrono::milliseconds>(until - std::chrono::steady_clock::now());
  pollfd input{STDIN_FILENO, POLLIN, 0};
  const int ready = poll(&input, 1, static_cast<int>(std::max<int64_t>(left.count(), 0)));
  if (ready <= 0) return ready == 0 ? kTimeout : kRedraw;
  unsigned char key = 0;
  return read(STDIN_FILENO, &key, 1) == 1 ? key : 'q';
}

}  // namespace trainfs::tfs
