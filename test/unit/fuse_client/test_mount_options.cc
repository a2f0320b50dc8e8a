// The command line of trainfs-client.
#include <catch2/catch_test_macros.hpp>
#include <vector>

#include <sys/mount.h>

#include "fuse_client/mount/mount_control.h"
#include "fuse_client/mount/mount_options.h"
#include "fuse_client/mount/remount.h"

namespace trainfs::mount_options_test {

using namespace trainfs::client;

std::optional<MountUsage> parse(std::vector<const char*> arguments, MountOptions& options) {
  arguments.insert(arguments.begin(), "trainfs-client");
  return parseMountOptions(static_cast<int>(arguments.size()), arguments.data(), options);
}

TEST_CASE("a source names hosts, ports and the file system", "[client]") {
  MountOptions options;
  REQUIRE(parseSource("mds1,mds2:7172,[fe80::1]:9:/data", options) == "");
  REQUIRE(options.fsname == "data");
  REQUIRE(options.servers.size() == 3);
  CHECK(options.servers[0].host == "mds1");
  CHECK(options.servers[0].port == trainfs::kDefaultMdsPort);
  CHECK(options.servers[1].port == 7172);
  CHECK(options.servers[2].host == "fe80::1");
  CHECK(options.servers[2].port == 9);
}

TEST_CASE("a source may list Lustre NIDs", "[client]") {
  const auto servers = [](const std::string& list) {
    MountOptions options;
    std::string text = parseSource(list + ":/data", options);
    if (!text.empty()) return text;
    for (const auto& server : options.servers) text += trainfs::hostPortText(server) + " ";
    return text;
  };
  CHECK(servers("a@tcp") == "a:7171 ");
  CHECK(servers("0@lo") == "127.0.0.1:7171 ");
  CHECK(servers("a@tcp0,b@tcp1:c@TCP,d") == "a:7171 b:7171 c:7171 d:7171 ");
  CHECK(servers("a:1@tcp:b@tcp:2:10.0.0.3@tcp:3") == "a:1 b:2 10.0.0.3:3 ");
  CHECK(servers("2001:db8::1@tcp:2001:db8::2@tcp") == "[2001:db8::1]:7171 [2001:db8::2]:7171 ");
  CHECK(servers("[::1]:1@tcp:::2@tcp:2:[::3]@tcp:3") == "[::1]:1 [::2]:2 [::3]:3 ");
  CHECK(servers("a@tcp:7172:fd00::2@tcp").find("is ambiguous") != std::string::npos);
  for (const char* list : {"a@o2ib", "a@tcp:b@o2ib1", "a@tcp,b@kfi", "a@lo", "a@tcpx"})
    CHECK(servers(list).find("uses only TCP") != std::string::npos);
  for (const char* list : {"@tcp", "a@", "a@tcp:", "a@tcp:b", "a:b@tcp", "a:b", "a@tcp@tcp",
                           "a:1@tcp:2", "a@tcp:0", "a:0@tcp", "a@tcp:65536", "a@tcp:7171@tcp"}) {
    CAPTURE(list);
    CHECK(servers(list).find("is not a valid") != std::string::npos);
  }
}

TEST_CASE("Lustre's mount options are accepted only if their meaning holds", "[client]") {
  MountOptions options;
  CHECK(parseOptionList("user_xattr,acl,lazystatfs,nouser_fid2path,checksum,noacl=off", false,
                        options) == "");
  CHECK(optionList(options) == optionList({}));
  for (const char* option : {"noacl", "acl=off", "nouser_xattr", "nolazystatfs", "user_fid2path",
                             "nochecksum", "32bitapi", "nolock", "retry=3"}) {
    CAPTURE(option);
    CHECK(parseOptionList(option, false, options).find("is not supported: ") != std::string::npos);
    CHECK(parseOptionList(option, true, options) == "");
  }
}

TEST_CASE("a source that is none is refused with its text", "[client]") {
  for (std::string source :
       {"", "mds1", "mds1:7171", ":/trainfs", "mds1:/", "mds1://a", "mds1:/a/../b", "mds1:/a/.",
        "mds1,:/trainfs", "mds1:0:/trainfs", "mds1:99999:/trainfs"}) {
    MountOptions options;
    INFO(source);
    auto wrong = parseSource(source, options);
    CHECK(!wrong.empty());
    CHECK(wrong.find("'" + source + "'") != std::string::npos);
  }
}

TEST_CASE("mount options of the kernel are passed on, of mount(8) dropped, of this program taken",
          "[client]") {
  MountOptions options;
  REQUIRE(
      parseOptionList(
          "rw,nosuid,_netdev,x-systemd.automount,lazytime,soft,soft_timeout=7,uring=auto,lanes=2,"
          "context=\"a:b,c\"",
          false, options) == "");
  CHECK(options.kernelOptions == std::vector<std::string>{"nosuid", "context=\"a:b,c\""});
  CHECK(options.soft);
  CHECK(options.softTimeoutSeconds == 7);
  CHECK(options.uring == UringMode::kAuto);
  CHECK(options.lanes == 2);
  CHECK(!options.readOnly);
  CHECK(options.locking == Locking::kCluster);
  REQUIRE(parseOptionList("localflock", false, options) == "");
  CHECK(options.locking == Locking::kLocal);
}

TEST_CASE("a switch with a value means the same as its plain form", "[client]") {
  auto meaning = [](const std::string& list) {
    MountOptions options;
    REQUIRE(parseOptionList(list, false, options) == "");
    return optionList(options);
  };
  for (std::string name : {"writeback", "passthrough", "allow_other", "local_reads", "flock",
                           "encrypt"}) {
    CAPTURE(name);
    CHECK(meaning(name) != meaning("no" + name));
    CHECK(meaning(name + "=Off") == meaning("no" + name));
    CHECK(meaning(name + "=1") == meaning(name));
    CHECK(meaning("no" + name + "=false") == meaning(name));
    MountOptions options;
    for (const char* wrong : {"=", "=maybe"})
      CHECK(parseOptionList(name + wrong, true, options).find(name) != std::string::npos);
  }
  CHECK(meaning("soft=no,localflock=0,uring=false") == meaning(""));
  CHECK(meaning("readahead_kb=8M,soft_timeout=10m,spin_us=1ms,stream=ALL") ==
        meaning("readahead_kb=8192,soft_timeout=600,spin_us=1000,stream=all"));
}

TEST_CASE("a wrong mount option is named", "[client]") {
  MountOptions options;
  CHECK(parseOptionList("nonsense", false, options).find("'nonsense'") != std::string::npos);
  CHECK(parseOptionList("nonsense", true, options) == "");  // sloppy
  CHECK(parseOptionList("lanes=0", false, options).find("lanes") != std::string::npos);
  CHECK(parseOptionList("lanes=2x", true, options).find("lanes") != std::string::npos);
  for (std::string size : {"", "%", "101%", "-1%", "50", "1X"})
    CHECK(parseOptionList("memory_cache=" + size, false, options).starts_with("option memory_c"));
  for (std::string size : {"", "512", "10%", "1X"})
    CHECK(parseOptionList("stream_min=" + size, false, options).starts_with("option stream_min"));
  CHECK(parseOptionList("uring=maybe", false, options).find("uring") != std::string::npos);
}

TEST_CASE("flags of mount(8) may be joined, and come anywhere", "[client]") {
  MountOptions options;
  REQUIRE(!parse({"mds1:/trainfs", "/mnt", "-fv", "-o", "ro", "-onoatime"}, options));
  CHECK(options.foreground);
  CHECK(options.verbose);
  CHECK(options.readOnly);
  CHECK(options.kernelOptions == std::vector<std::string>{"noatime"});
  CHECK(options.mountPoint == "/mnt");
}

TEST_CASE("a command line without a source and a place, or with something else, is refused",
          "[client]") {
  MountOptions options;
  CHECK(parse({}, options)->status == 2);
  CHECK(parse({"mds1:/trainfs"}, options)->status == 2);
  CHECK(parse({"mds1:/trainfs", "/mnt", "more"}, options)->status == 2);
  CHECK(parse({"--nonsense", "mds1:/trainfs", "/mnt"}, options)->text.find("--nonsense") !=
        std::string::npos);
  CHECK(parse({"--help"}, options)->status == 0);
}

TEST_CASE("a source may name a directory below the file system", "[client]") {
  MountOptions options;
  REQUIRE(parseSource("mds1:/data/one//two:/three/", options) == "");
  CHECK(options.fsname == "data");
  CHECK(options.directory == std::vector<std::string>{"one", "two:", "three"});
}

TEST_CASE("the list of the options makes the same options", "[client]") {
  for (std::string list :
       {"localflock", "noflock", "flock", "", "writeback,spin_us=0,stream=all",
        "lookupcache=all,entry_cache=4096",
        "soft,soft_timeout=7,lookupcache=none,uring=on,threads=9,log_level=debug",
        "io_backend=epoll", "memory_cache=1.5G", "memory_cache=10%", "memory_cache=0",
        "noallow_other,lanes=3,data_workers=4,readahead_kb=0,log_file=/tmp/x"}) {
    MountOptions options, again;
    REQUIRE(parseOptionList(list, false, options) == "");
    REQUIRE(parseOptionList(optionList(options), false, again) == "");
    INFO(optionList(options));
    CHECK(optionList(again) == optionList(options));
    CHECK(checkRemount(options, again) == "");
  }
}

TEST_CASE("node and rack are plain names that a remount cannot change", "[client]") {
  MountOptions options, again;
  CHECK(parseOptionList("node=gpu7,rack=r2", false, options).empty());
  CHECK(parseOptionList(optionList(options), false, again).empty());
  CHECK(again.node == "gpu7");
  CHECK(again.rack == "r2");
  again.rack = "r3";
  CHECK(checkRemount(options, again).starts_with("option rack cannot be changed"));
  CHECK(parseOptionList("node=a b", false, options).starts_with("option node takes"));
  CHECK(!parseOptionList("rack=" + std::string(256, 'r'), false, options).empty());
}

TEST_CASE("a key file is named by an option, and a remount cannot change it", "[client]") {
  MountOptions options, again;
  REQUIRE(!parse({"--key", "my keys/a.key", "-o", "encrypt", "mds1:/fs", "/mnt"}, options));
  CHECK(options.keyFile == "my keys/a.key");
  CHECK(options.kernelOptions.empty());  // these show in /proc/mounts
  REQUIRE(parseOptionList(optionList(options), false, again).empty());
  CHECK(checkRemount(options, again).empty());
  again.encrypt = false;
  CHECK(checkRemount(options, again).starts_with("option encrypt or noencrypt cannot"));
  again.keyFile = "b.key";
  CHECK(checkRemount(options, again).starts_with("option key cannot"));
  for (const char* wrong : {"key", "key=", "key=\"a,b\"", "key=secret\ntext"}) {
    const auto message = parseOptionList(wrong, true, again);
    CHECK(message.starts_with("option key takes"));
    CHECK(message.find("secret") == std::string::npos);
  }
  // The remount of a client of an older release sends this list.
  CHECK(optionList({}).find("encrypt") == std::string::npos);
}

TEST_CASE("remount changes log level and read-ahead, and names what it cannot change", "[client]") {
  auto remounted = [](const std::string& list) {
    MountOptions present, wanted;
    REQUIRE(parseOptionList(list, false, wanted) == "");
    return checkRemount(present, wanted);
  };
  CHECK(remounted("remount,log_level=debug,readahead_kb=128,stream=none,ro,nosuid") == "");
  CHECK(remounted("remount,rw,relatime,user_id=0,group_id=0,default_permissions,allow_other") ==
        "");
  CHECK(remounted("threads=3").find("option threads ") == 0);
  CHECK(remounted("soft").find("option hard or soft ") == 0);
  CHECK(remounted("noflock").find("option flock, localflock or noflock ") == 0);
  CHECK(remounted("lookupcache=none").find("option lookupcache ") == 0);
  CHECK(remounted("uring=on").find("option uring ") == 0);
  CHECK(remounted("context=\"a:b,c\"").find("context=") != std::string::npos);
}

TEST_CASE("passthrough is for mounts that are read-only, and stay so", "[client]") {
  MountOptions options, wanted;
  REQUIRE(!parse({"mds1:/trainfs", "/mnt", "-r", "-o", "passthrough"}, options));
  CHECK(optionList(options).find(",passthrough,") != std::string::npos);
  for (auto* list : {"passthrough", "ro,passthrough,nolocal_reads", "ro,passthrough,rw"}) {
    INFO(list);
    MountOptions wrong;
    CHECK(parse({"mds1:/trainfs", "/mnt", "-o", list}, wrong)->text.find("read-only") !=
          std::string::npos);
  }
  wanted = options;
  CHECK(checkRemount(options, wanted) == "");
  wanted.readOnly = false;
  CHECK(checkRemount(options, wanted).find("option passthrough ") == 0);
}

TEST_CASE("flags of a mount come from its line or its options, of which the last counts",
          "[client]") {
  trainfs::MountLine line;
  REQUIRE(
      parseMountLine("36 25 0:45 / /mnt/a\\040b rw,nosuid,noatime shared:1 - fuse.trainfs "
                     "mds1:/trainfs ro,user_id=0",
                     line));
  CHECK(line.mountPoint == "/mnt/a b");
  CHECK(line.source == "mds1:/trainfs");
  CHECK(mountFlags(line) == (MS_RDONLY | MS_NOSUID | MS_NOATIME));
  MountOptions options;
  REQUIRE(parseOptionList("nosuid,noatime,suid,noexec,ro,rw,sync,async", false, options) == "");
  CHECK(mountFlags(options) == (MS_NOATIME | MS_NOEXEC));
  CHECK_FALSE(parseMountLine("36 25 0:45 / /mnt", line));
}

TEST_CASE("access times come back with any word for them", "[client]") {
  for (std::string word : {"atime", "relatime", "strictatime"}) {
    INFO(word);
    MountOptions options;
    REQUIRE(parseOptionList("noatime,nodiratime," + word, false, options) == "");
    CHECK(options.kernelOptions == std::vector<std::string>{"nodiratime", "atime"});
    CHECK(mountFlags(options) == MS_NODIRATIME);
    REQUIRE(parseOptionList("noatime,diratime", false, options) == "");
    CHECK(mountFlags(options) == MS_NOATIME);
  }
}

TEST_CASE("an endpoint for Prometheus has a host and a port, and stays what it is in a remount",
          "[client]") {
  MountOptions options, wanted;
  REQUIRE(parseOptionList("metrics_listen=[::1]:9100", false, options) == "");
  CHECK(options.metricsListen == "[::1]:9100");
  REQUIRE(parseOptionList(optionList(options), false, wanted) == "");
  CHECK(checkRemount(options, wanted).empty());
  for (std::string value : {"", "host", "9100", "host:", "host:x", ":"}) {
    INFO(value);
    MountOptions other;
    CHECK(parseOptionList("metrics_listen=" + value, false, other).find("metrics_listen") !=
          std::string::npos);
  }
  wanted.metricsListen = "localhost:1";
  CHECK(checkRemount(options, wanted).find("metrics_listen") != std::string::npos);
}

TEST_CASE("the disk cache has an absolute directory and a size, which a remount keeps",
          "[client]") {
  MountOptions options, wanted;
  REQUIRE(parseOptionList("cache_size=1.5T", false, options) == "");
  CHECK(checkTogether(options).find("requires cache_dir") != std::string::npos);
  REQUIRE(parseOptionList("cache_dir=/nvme/my cache/", false, options) == "");
  CHECK(options.cacheDirectory == "/nvme/my cache");
  CHECK(options.cacheBytes == uint64_t{3} << 39);
  REQUIRE(parseOptionList(optionList(options), false, wanted) == "");
  CHECK(checkRemount(options, wanted).empty());
  for (std::string option : {"cache_dir", "cache_dir=nvme", "cache_dir=\"/a,b\"", "cache_size",
                             "cache_size=102400", "cache_size=-1G", "cache_size=2P"}) {
    INFO(option);
    CHECK(parseOptionList(option, false, wanted).starts_with("option cache_"));
  }
  wanted.cacheBytes = 1 << 30;
  CHECK(checkRemount(options, wanted).find("cache_size") != std::string::npos);
}

TEST_CASE("a remount sets and clears job_var", "[client]") {
  MountOptions wanted;
  MountControl control(wanted, {.changed = [](const MountOptions&) {}});
  for (const std::string list : {"job_var=RUN:TASK", "job_var=none"}) {
    REQUIRE(parseOptionList(list, false, wanted) == "");
    REQUIRE(control.change(optionList(wanted)) == "");
    CHECK(control.options(true) == optionList(wanted));
  }
  CHECK(control.options(true).find("job_var") == std::string::npos);
}

}  // namespace trainfs::mount_options_test
