#include "auth/key_file.h"

#include <fcntl.h>
#include <openssl/err.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>

#include "auth/tls_context.h"
#include "base/small_file.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::auth {
namespace {

// The certificates of a key file, by what they are for.
struct KeyCertificates {
  X509* leaf = nullptr;
  X509* cross = nullptr;
  std::vector<X509*> selfSigned;
};

KeyCertificates sortCertificates(const std::vector<Certificate>& certificates) {
  KeyCertificates sorted;
  for (const auto& owned : certificates) {
    X509* certificate = owned.get();
    if (!hasKeyInfo(certificate) && X509_self_signed(certificate, 1) == 1) {
      sorted.selfSigned.push_back(certificate);
      continue;
    }
    X509*& slot = hasKeyInfo(certificate) ? sorted.leaf : sorted.cross;
    if (slot != nullptr) throw Error("it has corrupt certificates, or those of several keys");
    slot = certificate;
  }
  return sorted;
}

Trust collectTrust(const KeyCertificates& certificates) {
  Trust trust;
  trust.store.reset(X509_STORE_new());
  requireOpenSsl(trust.store != nullptr, "store certificates");
  const auto* issuer = X509_get_issuer_name(certificates.leaf);
  X509* cross = certificates.cross;
  for (X509* root : certificates.selfSigned) {
    requireOpenSsl(X509_STORE_add_cert(trust.store.get(), root) == 1, "store certificates");
    EVP_PKEY* key = X509_get0_pubkey(root);
    if (X509_NAME_cmp(issuer, X509_get_subject_name(root)) == 0)
      trust.authority = authorityIdOf(key);
    else if (cross != nullptr && X509_verify(cross, key) == 1)
      trust.predecessor = authorityIdOf(key);
  }
  if (trust.authority == 0)
    throw Error("it is truncated or corrupt: the certificate of its authority is missing");
  if (cross == nullptr && certificates.selfSigned.size() == 1) return trust;
  if (trust.predecessor == 0 || certificates.selfSigned.size() != 2 ||
      authorityIdOf(X509_get0_pubkey(cross)) != trust.authority)
    throw Error("the certificates of its authorities do not belong together");
  X509_up_ref(cross);
  trust.cross.reset(cross);
  return trust;
}

bool isPairOf(EVP_PKEY* privateKey, const X509* certificate) {
  const Owned<EVP_PKEY_CTX, EVP_PKEY_CTX_free> context(EVP_PKEY_CTX_new(privateKey, nullptr));
  return context && EVP_PKEY_pairwise_check(context.get()) == 1 &&
         X509_check_private_key(certificate, privateKey) == 1;
}

Credential parseCredential(std::string_view text) {
  if (text.empty()) throw Error("it is empty");
  if (text.size() > kKeyFileBytesMax) throw Error("it is too large to be a key");
  if (text.find('\0') != std::string_view::npos)
    throw Error("it is not plain text; it may be binary or UTF-16");
  const auto contents = parsePem(text);
  if (contents.privateKeys.empty()) throw Error("it has no line -----BEGIN PRIVATE KEY-----");
  if (contents.privateKeys.size() > 1) throw Error("it has more than one private key");
  const auto certificates = sortCertificates(contents.certificates);
  if (certificates.leaf == nullptr)
    throw Error("it is truncated, or is not a trainfs key: the key's certificate is missing");

  auto trust = collectTrust(certificates);
  if (trust.verify(certificates.leaf, nullptr) != trust.authority)
    throw Error("its certificate is corrupt: the signature does not match");
  EVP_PKEY* privateKey = contents.privateKeys.front().get();
  if (!isPairOf(privateKey, certificates.leaf))
    throw Error("its private key does not belong to its certificate");
  auto key = claimedKeyInfo(certificates.leaf);
  if (!key) throw Error("it has a newer format, which needs a later release of trainfs");
  key->authority = trust.authority;
  return {std::move(*key), makeContext(privateKey, certificates.leaf, std::move(trust))};
}

[[noreturn]] void failForKeyFile(const char* action, const std::string& path) {
  const char* reason = std::strerror(errno);
  throw Error(std::string("cannot ") + action + " the key file " + path + ": " + reason);
}

void checkKeyFileStatus(const struct stat& status, const std::string& path) {
  if (!S_ISREG(status.st_mode))
    throw Error("the key file " + path + " is " +
                (S_ISDIR(status.st_mode) ? "a directory" : "not a regular file") +
                "; name the file that `tfs key create` wrote");
  if ((status.st_mode & (S_IRWXG | S_IRWXO)) == 0) return;
  std::string mode;
  for (const int shift : {6, 3, 0}) mode += std::to_string((status.st_mode >> shift) & 7);
  throw Error("the key file " + path + " has mode " + mode +
              ", which gives other users access to it; run `chmod 600 " + path + "`");
}

// Removes its name unless it has been renamed.
struct TemporaryKeyFile {
  explicit TemporaryKeyFile(const std::filesystem::path& directory)
      : path(directory / ".trainfs-key-XXXXXX"), file(mkostemp(path.data(), O_CLOEXEC)) {}
  ~TemporaryKeyFile() {
    if (file && !path.empty()) unlink(path.c_str());
  }
  std::string path;
  Descriptor file;
};

// Not every file system has both ways.
bool publishIfAbsent(TemporaryKeyFile& temporary, const std::string& path) {
  if (renameat2(AT_FDCWD, temporary.path.c_str(), AT_FDCWD, path.c_str(), RENAME_NOREPLACE) != 0)
    return errno != EEXIST && link(temporary.path.c_str(), path.c_str()) == 0;
  temporary.path.clear();
  return true;
}

void replaceKeyFile(TemporaryKeyFile& temporary, const std::string& path) {
  struct stat old{};
  if (stat(path.c_str(), &old) == 0) {
    if (!S_ISREG(old.st_mode))
      throw Error("cannot replace " + path + " with a key: it is not a regular file");
    // The group has no access, so only the user matters.
    if (fchown(*temporary.file, old.st_uid, old.st_gid) != 0 && old.st_uid != geteuid())
      failForKeyFile("keep the owner of", path);
  }
  if (fsync(*temporary.file) != 0 || rename(temporary.path.c_str(), path.c_str()) != 0)
    failForKeyFile("replace", path);
  temporary.path.clear();
}

}  // namespace

std::string composeKeyFile(std::string_view privateKey, std::string_view certificates) {
  const auto contents = parsePem(certificates);
  const auto key = contents.certificates.empty()
                       ? std::nullopt
                       : claimedKeyInfo(contents.certificates.front().get());
  if (!key) throw Error("the certificate of the new key is malformed, or has a newer format");
  return "# trainfs " + std::string(roleName(key->role)) + " key '" + key->name +
         "' of the file system '" + key->fsname + "', generation " +
         std::to_string(key->generation) + ". Keep it secret.\n" + std::string(privateKey) +
         std::string(certificates);
}

std::shared_ptr<const Credential> parseKeyFile(std::string_view text, const std::string& origin) {
  // OpenSSL must not free its tables at exit while other threads still use connections.
  OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, nullptr);
  try {
    auto credential = std::make_shared<Credential>(parseCredential(text));
    credential->origin = origin;
    ERR_clear_error();
    return credential;
  } catch (const Error& error) {
    ERR_clear_error();
    throw Error("cannot use the key file " + origin + ": " + error.what() +
                "; install an unchanged copy of the file that `tfs key create` wrote");
  }
}

std::shared_ptr<const Credential> loadKeyFile(const std::string& path) {
  // Without O_NONBLOCK, opening a FIFO would wait for a writer.
  const Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY));
  struct stat status{};
  if (!file || fstat(*file, &status) != 0) failForKeyFile("read", path);
  checkKeyFileStatus(status, path);

  struct Secret {
    ~Secret() { OPENSSL_cleanse(text.data(), text.size()); }
    std::string text = std::string(kKeyFileBytesMax + 1, '\0');
  } secret;
  size_t filled = 0;
  while (filled < secret.text.size()) {
    const ssize_t bytes = read(*file, secret.text.data() + filled, secret.text.size() - filled);
    if (bytes == 0) break;
    if (bytes < 0 && errno != EINTR) failForKeyFile("read", path);
    if (bytes > 0) filled += bytes;
  }
  return parseKeyFile(std::string_view(secret.text).substr(0, filled), path);
}

void saveKeyFile(const std::string& path, std::string_view text, IfExists ifExists) {
  auto directory = std::filesystem::path(path).parent_path();
  if (directory.empty()) directory = ".";
  {
    TemporaryKeyFile temporary(directory);
    if (!temporary.file || fchmod(*temporary.file, S_IRUSR | S_IWUSR) != 0 ||
        !writeAll(*temporary.file, text))
      failForKeyFile("write", path);
    if (ifExists == IfExists::kReplace) {
      replaceKeyFile(temporary, path);
    } else if (fsync(*temporary.file) != 0 || !publishIfAbsent(temporary, path)) {
      if (errno != EEXIST) failForKeyFile("write", path);
      throw Error("the key file " + path + " exists already; remove it, or choose another name");
    }
  }
  // A directory that the user may write to but not read cannot be synced.
  const Descriptor parent(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (parent && fsync(*parent) != 0 && errno != EINVAL) failForKeyFile("sync", path);
}

std::string keyDirectory() {
  const char* directory = secure_getenv("TRAINFS_KEY_DIR");
  return directory != nullptr && *directory != '\0' ? directory : "/etc/trainfs";
}

std::string defaultKeyFile(const std::string& fsname) {
  return keyDirectory() + "/" + fsname + ".key";
}

std::string defaultAdminKeyFile(const std::string& fsname) {
  return keyDirectory() + "/" + fsname + ".admin.key";
}

}  // namespace trainfs::auth
