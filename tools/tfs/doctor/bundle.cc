#include "tfs/doctor/bundle.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <vector>

#include "admin/cluster/key_choice.h"
#include "admin/output/progress.h"
#include "auth/keyring.h"
#include "base/small_file.h"
#include "process/subprocess.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

namespace fs = std::filesystem;
using Reports = std::map<std::string, std::string>;
using BundleWords = std::vector<std::string>;

constexpr std::chrono::seconds kCommandTimeout{30};
constexpr size_t kCommandOutputBytesMax = size_t{64} << 20, kConfigBytesMax = 1 << 20;
constexpr const char* kRemoved = "(removed from the bundle)";

std::string outputOfProgram(const std::string& program, const BundleWords& words) {
  if (program.empty()) return words.front() + " is not installed\n";
  try {
    const auto ended = Subprocess(program, words, {.outputBytesMax = kCommandOutputBytesMax})
                           .finish(kCommandTimeout);
    return ended ? ended->output + "\n" : "timed out\n";
  } catch (const std::exception& error) {
    return std::string(error.what()) + "\n";
  }
}

void addTfsReports(const Mount& mount, Reports& reports) {
  const auto run = [&](const std::string& name, BundleWords words, const std::string& place) {
    showProgress("collecting " + name);
    words.insert(words.begin(), "tfs");
    if (const auto key = chooseKey(mount); key.named && key.keyring)
      words.push_back("--key=" + key.keyring->file());
    if (!place.empty()) words.push_back(place);
    reports[name] = outputOfProgram("/proc/self/exe", words);
  };
  const std::string& place =
      mount.point.empty() || !mount.failedPoints.empty() ? mount.source : mount.point;
  run("version.txt", {"--version"}, "");
  run("health.json", {"health", "--json"}, place);
  run("mds.json", {"mds", "status", "--json"}, place);
  run("clients.json", {"clients", "--json"}, place);
  run("parameters.txt", {"get_param"}, place);
  run("limits.json", {"qos", "list", "--json"}, place);
  run("levels.json", {"upgrade", "--status", "--json"}, place);
  run("chains.txt", {"chain", "list"}, place);
  run("manager.json", {"rebalance", "--status", "--json"}, place);
  run("server-stats.json", {"stats", "--json", "--server=*"}, place);
  for (const std::string by : {"job", "client", "ost", "file"})
    run("top-" + by + ".json", {"top", "--once", "--interval=0", "--json", "--by=" + by}, place);
  if (place != mount.point) return;
  run("df.txt", {"df", "-h"}, place);
  run("osts.json", {"osts", "--json"}, place);
  run("features.txt", {"features"}, place);
  run("client-stats.json", {"stats", "--json"}, place);
}

void addNodeReports(const Mount& mount, Reports& reports) {
  showProgress("collecting the logs of this node");
  reports["uname.txt"] = outputOfProgram(findProgram("uname"), {"uname", "-a"});
  reports["interfaces.txt"] = outputOfProgram(findProgram("ip"), {"ip", "-s", "link"});
  const auto journal = [](const char* filter) {
    return outputOfProgram(findProgram("journalctl"),
                           {"journalctl", "--no-pager", "--lines=5000", filter});
  };
  reports["server-journal.txt"] = journal("--unit=trainfs-*");
  reports["client-journal.txt"] = journal("--identifier=trainfs-client");
  std::error_code ignored;
  const auto directory = fs::path(auth::defaultKeyFile(mount.fsname)).parent_path();
  for (const auto& entry : fs::directory_iterator(directory, ignored)) {
    std::string text;
    if (entry.path().extension() == ".toml" && entry.is_regular_file(ignored) &&
        readSmallFile(entry.path(), kConfigBytesMax, text).empty())
      reports["config-" + entry.path().filename().string()] = text;
  }
}

std::string pack(const fs::path& directory, const Reports& reports, const std::string& path) {
  const char* top = "trainfs-bundle";
  fs::create_directory(directory / top);
  for (const auto& [name, text] : reports)
    if (!(std::ofstream(directory / top / name) << withoutSecrets(text) << std::flush))
      return "cannot write to " + directory.string() +
             "; set TMPDIR to a directory with free space";
  const auto tar = findProgram("tar");
  if (tar.empty()) return "tar is not installed";
  const auto ended =
      Subprocess(tar, {"tar", "-czf", fs::absolute(path).string(), "-C", directory.string(), top})
          .wait();
  return ended.status == 0 ? "" : "cannot write " + path + ": " + ended.output;
}

}  // namespace

std::string withoutSecrets(const std::string& text) {
  constexpr std::array<std::string_view, 5> kSecretWords = {"webhook", "token", "password",
                                                            "secret", "command"};
  std::istringstream lines(text);
  std::string safe;
  std::string closing;  // of the block that is being left out
  for (std::string line; std::getline(lines, line);) {
    if (!closing.empty()) {
      if (line.find(closing) != std::string::npos) closing.clear();
      continue;
    }
    const size_t equals = line.find('=');
    const std::string name = equals == std::string::npos ? "" : lowerCase(line.substr(0, equals));
    if (const size_t begin = line.find("-----BEGIN"); begin != std::string::npos) {
      if (line.find("-----END", begin) == std::string::npos) closing = "-----END";
      line = line.substr(0, begin) + kRemoved;
    } else if (std::ranges::any_of(
                   kSecretWords, [&](auto word) { return name.find(word) != std::string::npos; })) {
      for (const auto& [opens, closes] :
           {std::pair("[", "]"), {R"(""")", R"(""")"}, {"'''", "'''"}}) {
        const size_t at = line.find_first_not_of(" \t", equals + 1);
        if (at != std::string::npos && line.compare(at, std::strlen(opens), opens) == 0 &&
            line.find(closes, at + std::strlen(opens)) == std::string::npos)
          closing = closes;
      }
      line = line.substr(0, equals + 1) + " " + kRemoved;
    }
    safe += line + "\n";
  }
  return safe;
}

std::string writeBundle(const Mount& mount, const std::string& path, Reports reports) {
  // It has the names of files and users, so only its owner may read it.
  if (!Descriptor(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)))
    return "cannot create " + path + ": " + std::strerror(errno);
  addTfsReports(mount, reports);
  addNodeReports(mount, reports);
  hideProgress();
  std::string directory, wrong;
  try {
    directory = fs::temp_directory_path() / "tfs-bundle-XXXXXX";
    wrong = mkdtemp(directory.data()) == nullptr
                ? "cannot create " + std::exchange(directory, {}) + ": " + std::strerror(errno)
                : pack(directory, reports, path);
  } catch (const std::exception& error) {
    wrong = error.what();
  }
  std::error_code ignored;
  if (!directory.empty()) fs::remove_all(directory, ignored);
  if (!wrong.empty()) fs::remove(path, ignored);
  return wrong;
}

}  // namespace trainfs::tfs
