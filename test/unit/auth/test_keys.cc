// The encodings, key files and the keyring.
#include <sys/stat.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <filesystem>

#include "auth/grants.h"
#include "issuer.h"
#include "lib/cpp/eventually.h"
#include "lib/cpp/seed.h"
#include "lib/cpp/temp_dir.h"

namespace trainfs::keys_test {

using namespace trainfs::auth;
using namespace trainfs::test;
using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;
using Use = Keyring::Use;

KeyInfo restrictedKey() {
  KeyInfo key = clientKey();
  key.root = InodeId{77};
  key.path = "/projects/a b";
  key.readOnly = key.rootSquash = true;
  key.user = User{1000, 100, {4, 5}};
  key.expires = 4'000'000'000;
  return key;
}

std::string replaceAll(std::string text, const std::string& from, const std::string& to) {
  for (size_t at = 0; (at = text.find(from, at)) != std::string::npos; at += to.size())
    text.replace(at, from.size(), to);
  return text;
}

struct KeyDirectory : TempDir {
  KeyDirectory() { setenv("TRAINFS_KEY_DIR", path().c_str(), 1); }
  void install(const std::string& name, const std::string& text) const {
    saveKeyFile(*this / name, text, IfExists::kReplace);
  }
};

TEST_CASE("KeyInfo and Policy survive their encodings, and no prefix or extension decodes") {
  const auto key = encodeKeyInfo(restrictedKey());
  CHECK(decodeKeyInfo(key) == restrictedKey());
  CHECK_FALSE(decodeKeyInfo(key + '\0'));
  for (size_t bytes = 0; bytes < key.size(); ++bytes)
    CHECK_FALSE(decodeKeyInfo(key.substr(0, bytes)));

  const Policy policy{
      7, Mode::kOptional, true, {11, 12}, {{1, 2, 99, false, true}, {5, 1, 0, true}}};
  const auto encoded = encodePolicy(policy);
  CHECK(decodePolicy(encoded) == policy);
  CHECK_FALSE(decodePolicy(encoded + '\0'));
  for (size_t bytes = 0; bytes < encoded.size(); ++bytes)
    CHECK_FALSE(decodePolicy(encoded.substr(0, bytes)));
  CHECK(policy.forClients().keys == std::vector{policy.keys.front()});
}

TEST_CASE("a policy refuses revoked, expired, rotated and retired keys") {
  KeyInfo key = clientKey();
  key.authority = 11;
  key.expires = 200;
  Policy policy{.version = 1, .authorities = {11}};
  CHECK(policy.refusal(key, 199).empty());
  CHECK_THAT(policy.refusal(key, 200), ContainsSubstring("expired"));
  CHECK_THAT(Policy().refusal(key, 200), ContainsSubstring("expired"));

  policy.keys = {{.id = key.id, .generation = 2, .previousUntil = 100}};
  CHECK(policy.refusal(key, 99).empty());
  CHECK_THAT(policy.refusal(key, 100), ContainsSubstring("rotated"));
  policy.keys[0].generation = 3;
  CHECK_THAT(policy.refusal(key, 99), ContainsSubstring("rotated"));
  key.generation = 4;
  CHECK(policy.refusal(key, 150).empty());

  policy.authorities = {12};
  CHECK_THAT(policy.refusal(key, 0), ContainsSubstring("retired"));
  policy.keys[0].revoked = true;
  CHECK_THAT(policy.refusal(key, 0), ContainsSubstring("revoked"));
}

TEST_CASE("a grant holds for one session, one file and its own access") {
  const auto secret = randomBytes(kSessionSecretBytes);
  GrantSigner mds(secret), oss(secret), other(randomBytes(kSessionSecretBytes));
  const Grant grant = mds.sign(InodeId{5}, kGrantRead);
  CHECK(oss.verify(InodeId{5}, grant) == kGrantRead);
  CHECK(oss.verify(InodeId{6}, grant) == 0);
  CHECK(other.verify(InodeId{5}, grant) == 0);
  CHECK(oss.verify(InodeId{5}, 0) == 0);
  for (int bit = 0; bit < 64; ++bit) CHECK(oss.verify(InodeId{5}, grant ^ (1ULL << bit)) == 0);
}

TEST_CASE("a key file loads however an editor has saved it") {
  const Issuer issuer = Issuer().successor();
  KeyInfo key = restrictedKey();
  const auto text = issuer.text(key);
  key.authority = issuer.id();
  CHECK(text.starts_with("# trainfs client key 'node'"));
  const auto bare = text.substr(text.find("-----"));
  for (const auto& variant :
       {text, "\xef\xbb\xbf" + bare, replaceAll(text, "\n", "\r\n"), replaceAll(text, "\n", "\r"),
        replaceAll(text, "\n", " \n\n\t  "), "# admin key\n\n" + bare + "the end",
        text.substr(0, text.size() - 1)})
    CHECK(parseKeyFile(variant, "a.key")->key == key);
}

TEST_CASE("a truncated, changed or mixed key file is refused") {
  SEEDED(random);
  const Issuer issuer = Issuer().successor();
  const auto text = issuer.text(clientKey()), other = issuer.text(serverKey());
  const std::string begin = "-----BEGIN CERT";
  for (size_t at = 0; (at = text.find(begin, at + 1)) != std::string::npos;) {
    CHECK_THROWS_WITH(parseKeyFile(text.substr(0, at), "a.key"), ContainsSubstring("truncated"));
    CHECK_THROWS_WITH(parseKeyFile(text.substr(0, at + 99), "a"), ContainsSubstring("truncated"));
  }
  CHECK_THROWS_WITH(
      parseKeyFile(text.substr(0, text.find(begin)) + other.substr(other.find(begin)), "a.key"),
      ContainsSubstring("does not belong") && ContainsSubstring("a.key"));
  CHECK_THROWS_WITH(parseKeyFile(text + other, "a.key"),
                    ContainsSubstring("more than one") || ContainsSubstring("too many"));
  CHECK_THROWS_AS(issueCertificate(issuer.authority, clientKey(), "nonsense"), Error);

  const auto original = parseKeyFile(text, "a.key")->key;
  for (int i = 0; i < 40; ++i) {
    auto changed = text;
    changed[random.between(0, text.size() - 1)] = static_cast<char>(random.between('A', 'Z'));
    KeyInfo loaded = original;
    try {
      loaded = parseKeyFile(changed, "a.key")->key;
    } catch (const Error& error) {
      CHECK_THAT(error.what(), ContainsSubstring("a.key"));
    }
    CHECK(loaded == original);
  }
}

TEST_CASE("only a private regular file is loaded, and saving does not overwrite by accident") {
  const TempDir directory;
  const auto path = directory / "a.key", text = Issuer().text(clientKey());
  CHECK_THROWS_WITH(loadKeyFile(path), ContainsSubstring("No such file"));
  CHECK_THROWS_WITH(loadKeyFile(directory.path()), ContainsSubstring("a directory"));
  REQUIRE(mkfifo((directory / "fifo").c_str(), 0600) == 0);
  CHECK_THROWS_WITH(loadKeyFile(directory / "fifo"), ContainsSubstring("not a regular file"));
  CHECK_THROWS_AS(saveKeyFile(directory / "fifo", text, IfExists::kReplace), Error);

  saveKeyFile(path, "", IfExists::kFail);
  CHECK_THROWS_WITH(loadKeyFile(path), ContainsSubstring("empty"));
  CHECK_THROWS_WITH(saveKeyFile(path, text, IfExists::kFail), ContainsSubstring("exists"));
  const uid_t owner = geteuid() == 0 ? 1234 : geteuid();
  REQUIRE(chown(path.c_str(), owner, -1) == 0);
  saveKeyFile(path, text, IfExists::kReplace);
  CHECK(loadKeyFile(path)->key.name == "node");
  struct stat status{};
  REQUIRE(stat(path.c_str(), &status) == 0);
  CHECK(status.st_uid == owner);
  CHECK(std::distance(std::filesystem::directory_iterator(directory.path()), {}) == 2);

  REQUIRE(chmod(path.c_str(), 0640) == 0);
  CHECK_THROWS_WITH(loadKeyFile(path), ContainsSubstring("mode 640"));
}

TEST_CASE("a keyring takes the default file of its role, and checks a named one") {
  const KeyDirectory directory;
  const Issuer issuer;
  const auto nameOf = [](Keyring::Options options) {
    const auto credential = Keyring(std::move(options)).credential();
    return credential ? credential->key.name : "none";
  };
  CHECK(nameOf({"lab", "", Use::kMount}) == "none");
  CHECK_THROWS_AS(nameOf({"lab", directory / "lab.key"}), Error);
  directory.install("lab.key", issuer.text(clientKey()));
  CHECK(nameOf({"lab", "", Use::kMount}) == "node");
  CHECK(nameOf({"lab", "", Use::kServer}) == "none");
  CHECK(nameOf({"", "", Use::kAny}) == "none");
  directory.install("lab.server.key", issuer.text(serverKey()));
  CHECK(nameOf({"lab", "", Use::kServer}) == "oss");

  CHECK_THROWS_WITH(nameOf({"lab", directory / "lab.key", Use::kAdmin}),
                    ContainsSubstring("needs an admin key"));
  CHECK_THROWS_WITH(nameOf({"other", directory / "lab.key"}), ContainsSubstring("not 'other'"));
  KeyInfo expired = clientKey();
  expired.expires = 1;
  directory.install("lab.key", issuer.text(expired));
  CHECK_THROWS_WITH(nameOf({"lab"}), ContainsSubstring("expired"));
}

TEST_CASE("a keyring notices its first key, and a swapped link to a key of a new authority") {
  const KeyDirectory directory;
  const Issuer issuer, next;
  Keyring keyring({"lab", "", Use::kMount});
  CHECK(keyring.file() == directory / "lab.key");
  Policy forged = issuer.policy(Mode::kOptional);
  forged.version = 1000;
  keyring.learn(encodePolicy(forged));
  const Link keyless;
  CHECK_FALSE(keyring.isOutdated(keyless));

  const auto point = [&](const std::string& target) {
    std::filesystem::create_symlink(target, directory / "link");
    std::filesystem::rename(directory / "link", directory / "lab.key");
  };
  directory.install("first", issuer.text(clientKey()));
  directory.install("second", next.text(clientKey()));
  point("first");
  REQUIRE(eventually([&] { return keyring.isOutdated(keyless); }, 20s));
  CHECK(keyring.policyVersion() == 0);
  CHECK(keyring.refusal(keyless).empty());
  keyring.learn(encodePolicy(issuer.policy()));
  CHECK(keyring.policyVersion() == 10);
  CHECK_FALSE(keyring.refusal(keyless).empty());

  Link link{.own = keyring.credential()};
  CHECK_FALSE(keyring.isOutdated(link));
  CHECK(keyring.isOutdated({link.own, nullptr, link.since - 11min}));
  point("second");
  REQUIRE(eventually([&] { return keyring.isOutdated(link); }, 20s));
  CHECK(keyring.policyVersion() == 10);

  // It has missed the whole rotation, and only such a server can send it the new policy.
  link = {keyring.credential(),
          std::make_shared<KeyInfo>(parseKeyFile(next.text(serverKey()), "")->key)};
  CHECK(keyring.refusal(link).empty());
}

TEST_CASE("a keyring allows plain connections only when it is safe") {
  const Issuer issuer;
  CHECK(Keyring(std::shared_ptr<const Credential>()).allowsPlain());
  const auto ordinary = issuer.keyring(clientKey()), limited = issuer.keyring(restrictedKey());
  CHECK_FALSE(ordinary->allowsPlain());
  for (const auto& keyring : {ordinary, limited})
    keyring->learn(encodePolicy(issuer.policy(Mode::kOptional)));
  CHECK(ordinary->allowsPlain());
  CHECK_FALSE(limited->allowsPlain());

  Keyring mdt0(Keyring::Options{});
  mdt0.learn(encodePolicy(issuer.policy()));
  mdt0.setBuiltIn(ordinary->credential());
  mdt0.learn(encodePolicy({.version = 9, .mode = Mode::kOptional}));
  mdt0.learn("malformed");
  CHECK(mdt0.policyVersion() == 10);
  CHECK_FALSE(mdt0.allowsPlain());
}

}  // namespace trainfs::keys_test
