#include "auth/handshake.h"

#include <openssl/err.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <optional>

#include "auth/tls_context.h"
#include "trainfs/base/codec.h"

namespace trainfs::auth {
namespace {

using Step = Handshake::Step;

constexpr uint8_t kVerdictVersion = 1;
constexpr uint8_t kVerdictAccepted = 1, kVerdictKernelTls = 2;
constexpr size_t kVerdictTextBytesMax = 512;

// The socket as OpenSSL sees it. OpenSSL asks for the exact bytes of one record at a time.
struct HandshakeSocket {
  int descriptor = -1;
  size_t received = 0;
  bool spokeTls = false;  // the first byte was that of a handshake record or an alert
  int error = 0;          // an errno; ECONNRESET also stands for the end of the stream
};

int receiveHandshake(BIO* bio, char* to, int bytesMax) {
  auto& socket = *static_cast<HandshakeSocket*>(BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  if (socket.received + bytesMax > kHandshakeBytesMax) {
    socket.error = EMSGSIZE;
    return -1;
  }
  const ssize_t bytes = recv(socket.descriptor, to, bytesMax, MSG_DONTWAIT);
  if (bytes <= 0) {
    if (bytes < 0 && errno == EAGAIN)
      BIO_set_retry_read(bio);
    else
      socket.error = bytes == 0 ? ECONNRESET : errno;
    return -1;
  }
  if (socket.received == 0) socket.spokeTls = *to == SSL3_RT_HANDSHAKE || *to == SSL3_RT_ALERT;
  socket.received += bytes;
  return socket.spokeTls ? static_cast<int>(bytes) : -1;
}

int sendHandshake(BIO* bio, const char* from, int bytes) {
  auto& socket = *static_cast<HandshakeSocket*>(BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  const ssize_t sent = send(socket.descriptor, from, bytes, MSG_DONTWAIT | MSG_NOSIGNAL);
  if (sent >= 0) return static_cast<int>(sent);
  // The peer may have sent an alert before it closed. The next read finds the alert or the end.
  if (errno == EPIPE || errno == ECONNRESET) return bytes;
  if (errno == EAGAIN)
    BIO_set_retry_write(bio);
  else
    socket.error = errno;
  return -1;
}

// The users of both ends of a Unix socket, and the name of the server's. The two ends get different
// results if another user relays the handshake, from another name or from another machine. That
// user could take over the unencrypted stream afterwards. Empty for other sockets.
std::string socketBinding(int socket, bool isClient) {
  sockaddr_un address{};
  ucred peer{};
  socklen_t bytes = sizeof address, peerBytes = sizeof peer;
  auto* generic = reinterpret_cast<sockaddr*>(&address);
  const int result =
      isClient ? getpeername(socket, generic, &bytes) : getsockname(socket, generic, &bytes);
  if (result != 0 || address.sun_family != AF_UNIX ||
      getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &peerBytes) != 0)
    return {};
  Writer writer;
  writer.put(isClient ? geteuid() : peer.uid).put(isClient ? peer.uid : geteuid());
  return writer.take().append(
      address.sun_path, std::min<size_t>(bytes, sizeof address) - offsetof(sockaddr_un, sun_path));
}

// The alert that the peer sent, from this thread's errors.
std::optional<int> receivedAlert() {
  const auto error = ERR_peek_error();
  const int alert = ERR_GET_REASON(error) - SSL_AD_REASON_OFFSET;
  if (ERR_GET_LIB(error) != ERR_LIB_SSL || alert < 0 || alert > UINT8_MAX) return std::nullopt;
  return alert;
}

}  // namespace

struct Handshake::State {
  enum class Phase : uint8_t { kTls, kVerdict, kOver };

  HandshakeSocket socket;
  Negotiation negotiation;
  Connection connection;
  Phase phase = Phase::kTls;
  Step result = Step::kFailed;  // in kOver
  // The initial text is for a caller that stops waiting.
  std::string error = "the TLS handshake timed out";
  bool isPeerBusy = false;
  std::string verdict;  // that a server sends
  Secured secured;

  Step end(Step step, std::string why = {}) {
    phase = Phase::kOver;
    error = std::move(why);
    connection.reset();
    ERR_clear_error();
    return result = step;
  }
  std::string peerName() const { return negotiation.isClient() ? "the server" : "the peer"; }

  Step runTls();
  Step sendVerdict();
  Step receiveVerdict();
  Step finish();
  Step waitOrFail();
  Step failForAlert(int alert);
};

Step Handshake::State::runTls() {
  if (SSL_do_handshake(connection.get()) != 1) return waitOrFail();
  const Agreed agreed = agreedProtocol(connection.get());
  if (agreed == Agreed::kNothing || !negotiation.link.peer)
    return end(Step::kFailed, peerName() + " uses TLS, but not this protocol of trainfs");
  secured.encrypted = agreed == Agreed::kEncrypted;
  phase = Phase::kVerdict;
  if (negotiation.isClient()) return receiveVerdict();

  if (negotiation.helloBinding != negotiation.binding)
    return end(Step::kFailed,
               "the handshake was relayed, or the peer is in another user namespace");
  negotiation.refusal = negotiation.keyring->refusal(negotiation.link);
  const auto flags = static_cast<uint8_t>((negotiation.refusal.empty() ? kVerdictAccepted : 0) |
                                          (negotiation.offersKernelTls ? kVerdictKernelTls : 0));
  Writer writer;
  writer.put(kVerdictVersion).put(flags);
  verdict = writer.putString(negotiation.refusal.substr(0, kVerdictTextBytesMax)).take();
  return sendVerdict();
}

Step Handshake::State::sendVerdict() {
  if (SSL_write(connection.get(), verdict.data(), static_cast<int>(verdict.size())) <= 0)
    return waitOrFail();
  return negotiation.refusal.empty() ? finish() : end(Step::kRefused, negotiation.refusal);
}

Step Handshake::State::receiveVerdict() {
  std::array<char, 2 * kVerdictTextBytesMax> record{};
  const int bytes = SSL_read(connection.get(), record.data(), record.size());
  if (bytes <= 0) return waitOrFail();
  Reader reader({record.data(), static_cast<size_t>(bytes)});
  const auto version = reader.get<uint8_t>();
  const auto flags = reader.get<uint8_t>();
  std::string reason(reader.getString(kVerdictTextBytesMax));
  if (!reader.finished() || version != kVerdictVersion ||
      flags > (kVerdictAccepted | kVerdictKernelTls))
    return end(Step::kFailed, "malformed reply from the server at the end of the TLS handshake");
  negotiation.peerOffersKernelTls = (flags & kVerdictKernelTls) != 0;
  if ((flags & kVerdictAccepted) != 0) return finish();
  std::ranges::replace_if(reason, [](char c) { return c < ' ' || c > '~'; }, '?');
  return end(Step::kRefused, reason + " (this key is from " + negotiation.link.own->origin + ")");
}

Step Handshake::State::finish() {
  secured.link = negotiation.link;
  secured.link.since = std::chrono::steady_clock::now();
  if (!secured.encrypted) return end(Step::kDone);

  if (negotiation.offersKernelTls &&
      SSL_CIPHER_get_id(SSL_get_current_cipher(connection.get())) == TLS1_3_CK_AES_128_GCM_SHA256) {
    const auto& client = negotiation.clientSecret;
    auto& server = negotiation.serverSecret;
    server.records = 1;  // the verdict
    const auto offload = negotiation.isClient()
                             ? installKernelTls(socket.descriptor, client, server)
                             : installKernelTls(socket.descriptor, server, client);
    if (offload == Offload::kDone) return end(Step::kDone);
    if (offload == Offload::kBroken) return end(Step::kFailed, "cannot set up kernel TLS");
  }

  SSL_set_app_data(connection.get(), nullptr);
  // An MDS has thousands of connections, and most are idle at any moment.
  if (negotiation.options.service == Service::kRpc)
    SSL_set_mode(connection.get(), SSL_MODE_RELEASE_BUFFERS);
  auto session = std::make_unique<TlsSession::State>();
  session->connection = std::move(connection);
  session->mayUpdateKey = !negotiation.peerOffersKernelTls;
  secured.tls = std::make_unique<TlsSession>(std::move(session));
  secured.tls->shrink();
  return end(Step::kDone);
}

Step Handshake::State::waitOrFail() {
  const int status = SSL_get_error(connection.get(), -1);
  if (status == SSL_ERROR_WANT_WRITE) return Step::kWantWrite;
  if (!negotiation.refusal.empty()) return end(Step::kRefused, negotiation.refusal);
  if (status == SSL_ERROR_WANT_READ) return Step::kWantRead;
  if (!socket.spokeTls && (socket.received > 0 || socket.error == ECONNRESET)) {
    if (!negotiation.isClient()) return end(Step::kFailed, "the peer does not use TLS");
    return end(Step::kNoTls,
               "the server does not answer with TLS, so it seems to have no key; give it one, or "
               "connect without a key (" +
                   negotiation.link.own->origin +
                   ") if the file system "
                   "has none");
  }
  if (const auto alert = receivedAlert()) return failForAlert(*alert);
  if (ERR_GET_REASON(ERR_peek_error()) == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE)
    return end(Step::kRefused, "the peer uses TLS without a key");
  if (socket.error == ECONNRESET)
    return end(Step::kFailed, peerName() + " closed the connection during the TLS handshake");
  return end(Step::kFailed,
             "the TLS handshake failed: " +
                 (socket.error != 0 ? std::strerror(socket.error) : takeOpenSslError()));
}

Step Handshake::State::failForAlert(int alert) {
  const Credential& own = *negotiation.link.own;
  const auto refused = [&](const char* reason) {
    return end(Step::kRefused, peerName() + " does not accept the key '" + own.key.name + "' (" +
                                   own.origin + "): " + reason);
  };
  switch (alert) {
    case SSL_AD_UNKNOWN_CA:
      return refused("one of the two keys belongs to another cluster or to a retired authority");
    case SSL_AD_CERTIFICATE_REVOKED:
      return refused("it is revoked, rotated, expired or not a server key; install a valid one");
    case SSL_AD_BAD_CERTIFICATE:
      return refused("it cannot read the key; upgrade trainfs there");
    case SSL_AD_NO_APPLICATION_PROTOCOL:
      return end(Step::kFailed, "that port belongs to another service; check the address");
    case SSL_AD_INTERNAL_ERROR:
      isPeerBusy = true;
      return end(Step::kFailed, peerName() + " is busy with other new connections; try again");
    default:
      return end(Step::kFailed, peerName() + " ended the TLS handshake: " + takeOpenSslError());
  }
}

Handshake::Handshake(int socket, std::shared_ptr<Keyring> keyring, Options options)
    : state_(std::make_unique<State>()) {
  static const BIO_METHOD* method = newBioMethod(receiveHandshake, sendHandshake);
  state_->socket.descriptor = socket;
  auto& negotiation = state_->negotiation;
  negotiation.link.own = keyring->credential();
  negotiation.keyring = std::move(keyring);
  negotiation.options = options;
  negotiation.offersKernelTls = options.service == Service::kBulk && mayUseKernelTls(socket);
  if (options.service == Service::kLoan)
    negotiation.binding = socketBinding(socket, negotiation.isClient());
  if (!negotiation.link.own) {
    state_->end(Step::kFailed, "this program has no key");
    return;
  }
  state_->connection = negotiation.start();
  if (!state_->connection || !attachBio(state_->connection.get(), method, &state_->socket))
    state_->end(Step::kFailed, "cannot start a TLS handshake: " + takeOpenSslError());
}

Handshake::~Handshake() = default;

Step Handshake::step() {
  if (state_->phase == State::Phase::kOver) return state_->result;
  ERR_clear_error();
  if (state_->phase == State::Phase::kTls) return state_->runTls();
  return state_->negotiation.isClient() ? state_->receiveVerdict() : state_->sendVerdict();
}

const std::string& Handshake::error() const {
  return state_->error;
}

bool Handshake::isPeerBusy() const {
  return state_->isPeerBusy;
}

PeerKey Handshake::peer() const {
  return state_->negotiation.link.peer;
}

Secured Handshake::take() {
  return std::move(state_->secured);
}

Step completeBlocking(Handshake& handshake, int socket, std::chrono::milliseconds timeout) {
  using std::chrono::steady_clock;
  const auto deadline = steady_clock::now() + timeout;
  for (;;) {
    const Step step = handshake.step();
    if (step >= Step::kDone) return step;
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - steady_clock::now());
    if (left.count() <= 0) return Step::kFailed;
    pollfd wanted{socket, static_cast<short>(step == Step::kWantRead ? POLLIN : POLLOUT), 0};
    if (poll(&wanted, 1, static_cast<int>(left.count())) < 0 && errno != EINTR)
      return Step::kFailed;
  }
}

}  // namespace trainfs::auth
