#include "admin/output/plain_text.h"

#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "admin/output/progress.h"
#include "base/escape.h"

namespace trainfs::tfs {
namespace {

bool stdoutIsTerminal() {
  static const bool kIsTerminal = isatty(STDOUT_FILENO) != 0;
  return kIsTerminal;
}

// The C library calls this under the lock of the stream. It returns 0 after an error.
ssize_t writeToTerminal(void* filter, const char* data, size_t size) {
  const std::string text = static_cast<TerminalFilter*>(filter)->pass({data, size});
  for (size_t done = 0; done < text.size();) {
    const ssize_t written = write(STDOUT_FILENO, text.data() + done, text.size() - done);
    if (written < 0 && errno != EINTR) return 0;
    if (written > 0) done += written;
  }
  return static_cast<ssize_t>(size);
}

}  // namespace

std::string printable(std::string_view text) {
  return escapeText(text);
}

std::string listedName(std::string_view name) {
  return stdoutIsTerminal() ? escapeText(name) : std::string(name);
}

bool needsEscapingOnStdout(std::string_view text) {
  return stdoutIsTerminal() && escapeText(text, "\n") != text;
}

std::string TerminalFilter::pass(std::string_view text) {
  constexpr std::string_view kSeparators("\n\t\0", 3);
  held_ += text;
  const size_t complete = held_.size() - incompleteSuffixBytes(held_);
  auto escaped = escapeText(std::string_view(held_).substr(0, complete), kSeparators);
  held_.erase(0, complete);
  return escaped;
}

void escapeTerminalOutput() {
  if (!stdoutIsTerminal()) return;
  static auto* filter = new TerminalFilter;  // exit() flushes stdout after destructors have run
  if (FILE* filtered = fopencookie(filter, "w", {.write = writeToTerminal})) stdout = filtered;
}

int failureWithLines(const char* command, const std::string& what, int code) {
  hideProgress();
  std::fprintf(stderr, "tfs %s: %s\n", command, escapeText(what, "\n").c_str());
  return code;
}

std::string formatFid(InodeId inode) {
  return fmt::format("[{:#x}:{:#x}:0x0]", inode.value >> 32, inode.value & 0xffffffff);
}

}  // namespace trainfs::tfs
