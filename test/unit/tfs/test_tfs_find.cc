// The tests of tfs find on made-up files, and its walk through a real tree.
#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <pty.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <fstream>
#include <future>
#include <nlohmann/json.hpp>
#include <set>
#include <sstream>

#include "admin/output/json_text.h"
#include "admin/output/progress.h"
#include "tfs/find/find_query.h"
#include "tree/failure.h"
#include "tree/tree_walk.h"

namespace trainfs::find_test {

using namespace trainfs::tfs;

constexpr time_t kNow = 1'000'000'000;

FindQuery parse(const std::string& line) {
  std::vector<std::string> words;
  std::istringstream in("find " + line);
  for (std::string word; in >> word;) words.push_back(word);
  std::vector<char*> pointers;
  for (auto& word : words) pointers.push_back(word.data());
  auto ostIndex = [](const std::string& name) -> std::optional<uint32_t> {
    if (name == "trainfs-OST0003") return 3;
    return std::nullopt;
  };
  return parseFind(static_cast<int>(pointers.size()), pointers.data(), {kNow, ostIndex});
}

struct File {
  std::string name = "file";
  unsigned char type = DT_REG;
  struct stat attributes{};
  Layout layout;
  bool unreadable = false;
};

bool holds(const std::string& tests, const File& file) {
  INFO(tests);
  auto query = parse(tests);
  REQUIRE(query.error == "");
  return matches(query, {.name = file.name,
                         .type = file.type,
                         .attributes = [&] { return file.unreadable ? nullptr : &file.attributes; },
                         .layout = [&] { return file.unreadable ? nullptr : &file.layout; },
                         .empty = [] { return std::optional(true); }});
}

File ofSize(off_t bytes) {
  File file;
  file.attributes.st_size = bytes;
  return file;
}

File ofAge(time_t seconds) {
  File file;
  file.attributes.st_mtim.tv_sec = kNow - seconds;
  return file;
}

File striped(std::vector<ChainId> chains) {
  File file;
  Component component;
  component.stripeCount = static_cast<uint32_t>(chains.size());
  component.chains = std::move(chains);
  component.pool = "flash";
  file.layout.components = {component};
  return file;
}

TEST_CASE("find: sizes in bytes and units, more, less and up to") {
  CHECK(holds("-size 1M", ofSize(1 << 20)));
  CHECK(holds("-size 1M", ofSize(1)));
  CHECK(!holds("-size 1M", ofSize(0)));
  CHECK(!holds("-size 1M", ofSize((1 << 20) + 1)));
  CHECK(holds("-size +1M", ofSize((1 << 20) + 1)));
  CHECK(!holds("-size +1M", ofSize(1 << 20)));
  CHECK(holds("--size=-2M", ofSize(1 << 20)));
  CHECK(!holds("--size=-2M", ofSize((1 << 20) + 1)));
  CHECK(holds("-size -1M", ofSize(0)));
  CHECK(!holds("-size -1M", ofSize(5)));
  CHECK(!holds("-size -0", ofSize(0)));
  CHECK(holds("-size -5", ofSize(4)));
  CHECK(holds("-size 1000", ofSize(1000)));
  CHECK(!holds("-size 1000", ofSize(999)));
  CHECK(holds("-size 1000c", ofSize(1000)));
  CHECK(holds("-s 2b", ofSize(1024)));
  CHECK(holds("-size 0x1b", ofSize(27)));
  CHECK(holds("-size 1MB", ofSize(1 << 20)));
  CHECK(holds("! -size +1M", ofSize(3)));
}

TEST_CASE("find: ages in days and units") {
  CHECK(holds("-mtime +1", ofAge(2 * 86400)));
  CHECK(!holds("-mtime +1", ofAge(2 * 86400 - 1)));
  CHECK(!holds("-mtime +0", ofAge(5)));
  CHECK(holds("-mtime -1", ofAge(86399)));
  CHECK(holds("-mtime 1", ofAge(86400)));
  CHECK(holds("-mtime 0", ofAge(5)));
  CHECK(holds("-M +10m", ofAge(660)));
  CHECK(!holds("-M +10m", ofAge(659)));
  CHECK(holds("-mtime -2w", ofAge(86400)));
  CHECK(!holds("-mtime +2y", ofAge(86400)));
}

TEST_CASE("find: names, types, modes and links") {
  File file;
  file.name = "data.bin";
  file.attributes.st_mode = S_IFREG | 0640;
  file.attributes.st_nlink = 2;
  CHECK(holds("-name *.bin", file));
  CHECK(!holds("-name *.BIN", file));
  CHECK(holds("-iname *.BIN", file));
  CHECK(holds("-type f ! -type d", file));
  CHECK(holds("-perm 640", file));
  CHECK(holds("-perm -600", file));
  CHECK(holds("-perm /022 -links 2", file) == false);
  CHECK(holds("-links +1", file));
  CHECK(!holds("-links -2", file));
}

TEST_CASE("find: layouts") {
  auto file = striped({{1}, {3}});
  CHECK(holds("-ost 3", file));
  CHECK(holds("-ost 0,1", file));
  CHECK(holds("-ost trainfs-OST0003", file));
  CHECK(!holds("-ost 0,2", file));
  CHECK(holds("-stripe-count 2 -stripe-size 1M -pool flash", file));
  CHECK(holds("-c +1 -S -2M", file));
  CHECK(!holds("-stripe-count 1", file));
  CHECK(holds("-layout raid0 ! -L mdt", file));
  CHECK(!holds("-stripe-count 2", File{}));
  CHECK(holds("! -stripe-count 2", File{}));
}

TEST_CASE("find: what cannot be told matches neither a test nor its negation") {
  File file;
  file.unreadable = true;
  CHECK(!holds("-size +1", file));
  CHECK(!holds("! -size +1", file));
  CHECK(!holds("! -ost 1", file));
}

TEST_CASE("find: wrong command lines are told") {
  for (const char* line : {"-size big",
                           "-size 1X",
                           "-size +1Mb",
                           "-size 1kc",
                           "-size 1.5b",
                           "-size b",
                           "-size",
                           "-mtime soon",
                           "-type x",
                           "-type fd",
                           "-nonsense",
                           "!",
                           "! -maxdepth 1",
                           "-maxdepth x",
                           "-ost nowhere",
                           "-ost 70000",
                           "-ost 1,",
                           "-perm 9",
                           "-newer /absent/file",
                           "-user nobody-of-that-name",
                           "-mindepth 3 -maxdepth 2",
                           "a -type f b",
                           "-print0 --json",
                           "(",
                           "-stripe-count many",
                           "-size 99999999999999999999"}) {
    INFO(line);
    CHECK(parse(line).error != "");
  }
  CHECK(parse("").paths == std::vector<std::string>{"."});
  CHECK(parse("a b -maxdepth 3 -print0").paths == std::vector<std::string>{"a", "b"});
  CHECK(parse("-type f --json").json);
}

TEST_CASE("find: JSON is a line for each file, whatever the bytes of its name") {
  struct stat attributes{};
  attributes.st_ino = 0x2a;
  attributes.st_mode = S_IFREG | S_ISVTX | 0640;
  attributes.st_nlink = 2;
  attributes.st_size = 5000;
  attributes.st_blocks = 16;
  attributes.st_mtim = {.tv_sec = kNow, .tv_nsec = 5};
  auto line = jsonLine(foundJson("a\nb\xe9", attributes));
  CHECK(line.find('\n') == std::string::npos);
  auto found = nlohmann::json::parse(line);
  CHECK(found["path"] == "a\nb\xef\xbf\xbd");
  CHECK(found["fid"] == "[0x0:0x2a:0x0]");
  CHECK(found["type"] == "f");
  CHECK(found["mode"] == "1640");
  CHECK(found["links"] == 2);
  CHECK(found["size"] == 5000);
  CHECK(found["allocated_bytes"] == 8192);
  CHECK(found["mtime"] == "2001-09-09T01:46:40.000000005Z");
}

TEST_CASE("a walk sees each file once, deeper than it keeps directories open") {
  auto start = std::filesystem::temp_directory_path() / "trainfs-walk-XXXXXX";
  std::string root = start.string();
  REQUIRE(mkdtemp(root.data()) != nullptr);
  std::set<std::string> made = {root};
  std::string directory = root;
  for (int depth = 0; depth < 200; depth++) {
    for (const char* name : {"/a", "/z"}) {
      std::ofstream(directory + name) << depth;
      made.insert(directory + name);
    }
    directory += "/d";
    std::filesystem::create_directory(directory);
    made.insert(directory);
  }
  std::filesystem::create_symlink(root, root + "/loop");
  made.insert(root + "/loop");
  std::set<std::string> seen;
  std::vector<std::string> complaints;
  TreeWalk walk(
      [&](const Visit& visit) {
        CHECK(seen.insert(visit.path).second);
        return true;
      },
      [&](const std::string& path, int) { complaints.push_back(path); });
  walk.run(root);
  CHECK(seen == made);
  CHECK(complaints.empty());
  walk.run(root + "/absent");
  CHECK(complaints == std::vector<std::string>{root + "/absent"});
  std::filesystem::remove_all(root);
}

TEST_CASE("a walk with threads sees each file once, also when its pool is full") {
  std::string root = std::filesystem::temp_directory_path() / "trainfs-walk-XXXXXX";
  REQUIRE(mkdtemp(root.data()) != nullptr);
  const std::string link = root + "/link";
  std::filesystem::create_symlink(root, link);
  std::multiset<std::string> made = {link, link + "/link"};
  for (int branch = 0; branch < 80; branch++) {
    std::string directory = link;
    for (int depth = 0; depth < 12; depth++) {
      directory += "/" + std::to_string(branch);
      std::filesystem::create_directory(directory);
      std::ofstream(directory + "/file") << depth;
      made.insert({directory, directory + "/file"});
    }
  }
  for (WalkOptions options : {WalkOptions{1, true, true}, {64, true, true}, {8, false, true}}) {
    std::mutex mutex;
    std::multiset<std::string> seen;
    std::atomic<int> errors = 0;
    TreeWalk walk(
        [&](const Visit& visit) {
          struct stat status{};
          if (fstatat(visit.directory, visit.relative(), &status, 0) != 0) ++errors;
          std::lock_guard lock(mutex);
          seen.insert(visit.path);
          return true;
        },
        [&](const std::string&, int) { ++errors; }, options);
    walk.run(link);
    walk.pool().wait();
    CHECK(seen == made);
    CHECK(errors == 0);
  }
  std::filesystem::remove_all(root);
}

TEST_CASE("a pool runs few tasks of one directory at once, and others beside them") {
  std::promise<void> release;
  auto released = release.get_future().share();
  std::atomic<int> started = 0;
  int busy = 0, other = 0;
  int startedBeforeRelease = 0;
  auto pool = WorkerPool::forChanges();
  for (int i = 0; i < 100; i++)
    pool.add(&busy, [&started, released] {
      ++started;
      released.wait();
    });
  CHECK(!pool.waitFor(std::chrono::milliseconds(20)));
  pool.add(&other, [&] {
    startedBeforeRelease = started;
    release.set_value();
  });
  pool.wait();
  CHECK(startedBeforeRelease <= 3);
  CHECK(started == 100);
}

TEST_CASE("a pool rethrows the failure of a task, and starts no task after it") {
  bool ran = false;
  {
    WorkerPool pool(1);
    pool.post(nullptr, [] { failOn("file", EIO); });
    pool.post(nullptr, [&] { ran = true; });
    CHECK_THROWS_AS(pool.wait(), Failure);
    CHECK_THROWS_AS(pool.add(nullptr, [] {}), Failure);
  }
  CHECK(!ran);
  WorkerPool(0).post(nullptr, [&] { ran = true; });
  CHECK(ran);
}

TEST_CASE("progress is on the terminal's last line, and gone before anything else is there") {
  int terminal = -1, program = -1;
  REQUIRE(openpty(&terminal, &program, nullptr, nullptr, nullptr) == 0);
  int before = dup(STDERR_FILENO);
  dup2(program, STDERR_FILENO);
  auto shown = [terminal] {
    char text[256];
    pollfd ready{.fd = terminal, .events = POLLIN, .revents = 0};
    if (poll(&ready, 1, 0) != 1) return std::string();
    return std::string(text, std::max<ssize_t>(0, read(terminal, text, sizeof text)));
  };
  std::string first, last;
  {
    Progress progress;
    auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(20);
    while (first.empty() && std::chrono::steady_clock::now() < deadline) {
      progress.look();
      first = shown();
    }
    hideProgress();
    last = shown();
  }
  std::string after = shown();
  dup2(before, STDERR_FILENO);
  for (int fd : {terminal, program, before}) close(fd);
  CHECK(first.ends_with(" files\r"));
  CHECK(last == "\033[K");
  CHECK(after == "");
}

}  // namespace trainfs::find_test
