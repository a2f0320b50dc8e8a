#include "process/subprocess.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <sstream>
#include <system_error>
#include <thread>
#include <utility>

namespace trainfs {

std::string findProgram(const std::string& name) {
  const char* path = std::getenv("PATH");
  std::istringstream directories(std::string(path != nullptr ? path : "") +
                                 ":/usr/local/sbin:/usr/sbin:/sbin");
  for (std::string file; std::getline(directories, file, ':');)
    if (file.starts_with('/') && access(file.append("/").append(name).c_str(), X_OK) == 0)
      return file;
  return "";
}

std::string findOwnProgram(const std::string& name, const std::string& buildFolder) {
  std::error_code error;
  const auto here = std::filesystem::read_symlink("/proc/self/exe", error).parent_path();
  const auto above = here.parent_path();
  std::vector<std::filesystem::path> folders;
  if (here.filename() == "bin" || here.filename() == "sbin")
    folders = {above / "bin", above / "sbin"};
  else if (above.filename() == "src" || above.filename() == "tools")
    folders = {above.parent_path() / buildFolder};
  for (const auto& folder : folders)
    if (access((folder / name).c_str(), X_OK) == 0) return folder / name;
  return findProgram(name);
}

// A file in memory takes the output, because a full pipe would block the program between polls.
Subprocess::Subprocess(const std::string& path, std::vector<std::string> arguments, Options options)
    : output_(memfd_create("output", MFD_CLOEXEC)),
      outputBytesMax_(options.outputBytesMax),
      hasOwnGroup_(options.hasOwnGroup) {
  const Descriptor input(memfd_create("input", MFD_CLOEXEC));
  if (!output_ || !input ||
      std::cmp_not_equal(pwrite(*input, options.input.data(), options.input.size(), 0),
                         options.input.size()))
    throw std::system_error(errno, std::generic_category(), "cannot run " + path);
  std::vector<char*> environment;
  for (char** each = environ; *each != nullptr; ++each) {
    const std::string_view name(*each, std::strcspn(*each, "=") + 1);
    if (std::ranges::none_of(options.variables, [&](auto& own) { return own.starts_with(name); }))
      environment.push_back(*each);
  }
  for (auto& variable : options.variables) environment.push_back(variable.data());
  environment.push_back(nullptr);
  std::vector<char*> argv;
  for (auto& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);

  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, *output_, STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&files, *output_, STDERR_FILENO);
  posix_spawn_file_actions_adddup2(&files, *input, STDIN_FILENO);
  posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);  // LMDB omits O_CLOEXEC
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t none;  // the servers block their signals
  sigemptyset(&none);
  posix_spawnattr_setsigmask(&attributes, &none);
  sigset_t ignored;
  sigemptyset(&ignored);
  sigaddset(&ignored, SIGPIPE);
  posix_spawnattr_setsigdefault(&attributes, &ignored);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF |
                                            (hasOwnGroup_ ? POSIX_SPAWN_SETPGROUP : 0));
  std::signal(SIGCHLD, SIG_DFL);  // an inherited SIG_IGN would discard the exit status
  const int error =
      posix_spawn(&pid_, path.c_str(), &files, &attributes, argv.data(), environment.data());
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&files);
  if (error != 0) throw std::system_error(error, std::generic_category(), "cannot run " + path);
}

Subprocess::Ended Subprocess::wait() {
  for (;;)
    if (auto ended = reap(0)) return *ended;
}

std::optional<Subprocess::Ended> Subprocess::poll() {
  return reap(WNOHANG);
}

// A program that waits for a failed disk does not die, so a thread reaps it.
std::optional<Subprocess::Ended> Subprocess::finish(std::chrono::milliseconds timeout,
                                                    const std::function<bool()>& isCancelled) {
  constexpr std::chrono::milliseconds kPauseMax{50};
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  for (std::chrono::milliseconds pause{1};; pause = std::min(2 * pause, kPauseMax)) {
    if (auto ended = poll()) return ended;
    if (std::chrono::steady_clock::now() >= deadline || (isCancelled && isCancelled())) break;
    std::this_thread::sleep_for(pause);
  }
  kill(hasOwnGroup_ ? -pid_ : pid_, SIGKILL);
  std::thread([pid = pid_] { TEMP_FAILURE_RETRY(waitpid(pid, nullptr, 0)); }).detach();
  return std::nullopt;
}

std::optional<Subprocess::Ended> Subprocess::reap(int flags) {
  int status = 0;
  const pid_t reaped = waitpid(pid_, &status, flags);
  if (reaped == 0 || (reaped < 0 && errno == EINTR)) return std::nullopt;
  if (reaped < 0) throw std::system_error(errno, std::generic_category(), "waitpid");
  return Ended{.status = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status),
               .output = outputSoFar()};
}

std::string Subprocess::outputSoFar() const {
  std::string output(std::min<size_t>(lseek(*output_, 0, SEEK_END), outputBytesMax_), '\0');
  output.resize(std::max<ssize_t>(pread(*output_, output.data(), output.size(), 0), 0));
  output.erase(output.find_last_not_of(" \t\n") + 1);
  return output;
}

}  // namespace trainfs
