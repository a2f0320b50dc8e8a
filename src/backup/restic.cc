#include "backup/restic.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdio>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "process/subprocess.h"
#include "trainfs/types.h"
#include "tree/failure.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kResticReasonBytesMax = 600, kResticErrorsBytesMax = 64 * kMiB;

// Debian 12 and its backports have no suitable restic, but the package of Debian 13 runs there.
constexpr const char* kResticTooOld =
    "backups need restic 0.17 or later in PATH; see tfs-backup(1). On Debian 12, run as root: "
    "printf 'Package: *\\nPin: release n=trixie\\nPin-Priority: 1\\n' "
    ">/etc/apt/preferences.d/trixie && "
    "mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Codename: bookworm' 'Origin: Debian' "
    "| head -n 1) && echo \"deb $mirror trixie main\" >/etc/apt/sources.list.d/trixie.list && "
    "apt-get update && apt-get install --no-install-recommends restic/trixie";

// Older versions need a password, and lack the exit statuses.
const std::string& resticProgram() {
  static const std::string path = [] {
    auto found = findProgram("restic");
    unsigned major = 0;
    unsigned minor = 0;
    if (found.empty() ||
        // NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): no version overflows
        std::sscanf(Subprocess(found, {"restic", "version"}).wait().output.c_str(), "restic %u.%u",
                    &major, &minor) != 2 ||
        (major == 0 && minor < 17))
      throw Failure(ENOENT, kResticTooOld);
    return found;
  }();
  return path;
}

std::string resticTextAt(const nlohmann::json& json, const char* key) {
  const auto found = json.find(key);
  return found != json.end() && found->is_string() ? found->get<std::string>() : "";
}

// Reduces the standard error of one run to a bounded result.
class ResticErrors {
 public:
  ResticErrors(const backup::Destination& destination, const Restic::Options& options)
      : destination_(destination), options_(options) {
    std::error_code ignored;
    prefix_ = std::filesystem::canonical(options.directory, ignored).string() + "/";
  }

  // False: restic is to be interrupted.
  bool take(const std::string& line) {
    if (options_.keepsErrors && ended_.errors.size() < kResticErrorsBytesMax)
      ended_.errors += line + "\n";
    if (line.empty()) return !ended_.wasStopped;
    std::string message = line;
    std::string item;
    if (const auto json = nlohmann::json::parse(line, nullptr, false); json.is_object()) {
      item = resticTextAt(json, "item");
      message = resticTextAt(json.contains("error") ? json["error"] : json, "message");
      if (message.empty() && !item.empty()) message = item + " cannot be read";  // before 0.18
    }
    std::ranges::replace(message, '\n', ' ');
    const bool isFull = saysFull(message, !item.empty());
    if (isFull || !ended_.isFull) last_ = message.substr(0, kResticReasonBytesMax);
    ended_.isFull = ended_.isFull || isFull;
    if (ended_.reason.size() < kResticReasonBytesMax) addReason(message);
    if (!item.empty()) takeUnread(item, message);
    return !ended_.wasStopped;
  }

  Restic::Ended result() {
    addReason(last_);
    return std::move(ended_);
  }

 private:
  void addReason(const std::string& message) {
    const auto start = message.substr(0, kResticReasonBytesMax);
    if (ended_.reason.find(start) == std::string::npos)
      ended_.reason += (ended_.reason.empty() ? "" : "; ") + start;
  }

  void takeUnread(const std::string& item, const std::string& message) {
    const size_t colon = message.rfind(": ");
    // An error about metadata leaves the file in the backup.
    const bool isMetadata = message.find("incomplete metadata") != std::string::npos;
    MissingFile file{item.starts_with(prefix_) ? item.substr(prefix_.size()) : item,
                     colon == std::string::npos ? "it cannot be read" : message.substr(colon + 2)};
    if (isMetadata) file.reason = "incomplete metadata: " + file.reason;
    if (!ended_.wasStopped && options_.stopsAt) ended_.wasStopped = options_.stopsAt(file);
    if (ended_.unread.size() < Restic::kUnreadMax) ended_.unread.push_back(std::move(file));
  }

  // restic has no exit status for this. Its cache and its temporary files can run out of space too.
  bool saysFull(std::string message, bool namesFile) const {
    const auto has = [&](const std::string& words) {
      return message.find(words) != std::string::npos;
    };
    const bool isS3 = destination_.isS3();
    if (isS3 ? namesFile
             : !has((std::filesystem::path(destination_.repository) / "").lexically_normal()))
      return false;
    for (char& byte : message)
      byte = static_cast<char>(std::tolower(static_cast<unsigned char>(byte)));
    if (!isS3) return has("no space left") || has("quota exceeded");
    return (has("quota") && !has("disk quota")) || has("insufficient storage") ||
           has("minimum free") || has("storage full");
  }

  const backup::Destination& destination_;
  const Restic::Options& options_;
  std::string prefix_, last_;
  Restic::Ended ended_;
};

// Passes a file to `restic backup`, through a command that fails unless it is told that the file is
// complete. This process keeps both ends of each channel open, so it gets no SIGPIPE.
class ResticFeed {
 public:
  ResticFeed() {
    std::array<int, 2> ends{};
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0)
      failAt("create", "a socket");
    control_ = Descriptor(ends[0]);
    commandControl_ = Descriptor(ends[1]);
    if (fcntl(*data_.writer, F_SETFL, O_NONBLOCK) != 0) failAt("set up", "a pipe");
    fcntl(*data_.writer, F_SETPIPE_SZ, static_cast<int>(kMiB));
  }

  void addTo(ResticProcess::Launch& launch) const {
    launch.arguments.insert(launch.arguments.end(),
                            {"--stdin-from-command", "--", "/bin/sh", "-c",
                             "echo >&4 && cat <&3 && read -r complete <&4"});
    launch.inherited = {*data_.reader, *commandControl_};
  }

  void run(ResticProcess& restic, const std::function<void(const Restic::Sink&)>& produce) {
    if (!restic.await(*control_, POLLIN)) return;
    char started = 0;
    if (read(*control_, &started, 1) != 1) failAt("read from", "restic");
    try {
      produce([&](std::string_view bytes) { pass(restic, bytes); });
    } catch (...) {
      if (restic.hasEnded()) return;  // its error is the cause
      data_.writer = Descriptor();
      control_ = Descriptor();
      throw;
    }
    data_.writer = Descriptor();
    if (write(*control_, "\n", 1) != 1) failAt("write to", "restic");
  }

 private:
  void pass(ResticProcess& restic, std::string_view bytes) const {
    while (!bytes.empty()) {
      if (!restic.await(*data_.writer, POLLOUT)) throw Failure(EIO, "restic has ended early");
      const ssize_t count = write(*data_.writer, bytes.data(), bytes.size());
      if (count < 0 && errno != EAGAIN && errno != EINTR) failAt("write to", "restic");
      bytes.remove_prefix(std::max<ssize_t>(count, 0));
    }
  }

  PipeEnds data_;
  Descriptor control_, commandControl_;
};

}  // namespace

ResticProcess::Launch Restic::launchOf(const std::vector<std::string>& arguments) const {
  const auto& to = destination_;
  std::vector<std::string> variables;
  std::vector<std::string> unset = {"PWD", "RESTIC_PASSWORD", "RESTIC_PASSWORD_COMMAND",
                                    "RESTIC_PASSWORD_FILE", "RESTIC_REPOSITORY_FILE"};
  unset.emplace_back("RESTIC_HOST");  // it would hide the backups from every listing
  if (!to.credentialsFile.empty()) {
    unset.insert(unset.end(),
                 {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SHARED_CREDENTIALS_FILE"});
    variables.push_back("AWS_SHARED_CREDENTIALS_FILE=" + to.credentialsFile);
  }
  for (char** each = environ; *each != nullptr; ++each)
    if (const std::string variable = *each;
        std::ranges::count(unset, variable.substr(0, variable.find('='))) == 0)
      variables.push_back(variable);

  std::vector<std::string> words = {resticProgram(), "--repo=" + to.repository};
  words.push_back(to.passwordFile.empty() ? "--insecure-no-password"
                                          : "--password-file=" + to.passwordFile);
  if (!to.region.empty()) words.push_back("--option=s3.region=" + to.region);
  if (!to.storageClass.empty()) words.push_back("--option=s3.storage-class=" + to.storageClass);
  if (to.bytesPerSecond != 0)
    words.push_back("--limit-upload=" + std::to_string(to.bytesPerSecond / kKiB));
  words.insert(words.end(), arguments.begin(), arguments.end());
  return {.arguments = std::move(words), .environment = std::move(variables)};
}

Restic::Ended Restic::run(const std::vector<std::string>& arguments, const Options& options) const {
  auto launch = launchOf(arguments);
  launch.directory = options.directory;
  std::optional<ResticFeed> feed;
  if (options.produce) feed.emplace().addTo(launch);
  ResticErrors errors(destination_, options);
  ResticProcess process(std::move(launch),
                        [&](const std::string& line) { return errors.take(line); });
  if (feed) feed->run(process, options.produce);
  // By itself restic would retry for 15 minutes.
  const auto timeout = std::chrono::seconds(destination_.timeoutSeconds);
  const auto status = options.isProbe ? process.finish(std::chrono::steady_clock::now() + timeout)
                                      : process.finish();
  auto ended = errors.result();
  if (!status)
    throw Failure(ETIMEDOUT, destination_.repository + " gave no usable reply within " +
                                 std::to_string(timeout.count()) + " s: " + ended.reason);
  ended.status = *status;
  ended.output = process.takeOutput();
  if (ended.reason.empty())
    ended.reason = "restic has ended with status " + std::to_string(*status);
  return ended;
}

std::string Restic::require(const char* action, const Ended& ended) const {
  if (ended.status == 0) return ended.output;
  const int code = ended.status == kNoRepository    ? ENOENT
                   : ended.status == kWrongPassword ? EACCES
                                                    : EIO;
  throw Failure(code, std::string("cannot ") + action + " at " + destination_.repository + ": " +
                          ended.reason);
}

}  // namespace trainfs::tfs
