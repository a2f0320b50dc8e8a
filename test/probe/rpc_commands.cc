#include "probe/rpc_commands.h"

#include <capnp/serialize.h>
#include <kj/debug.h>

#include <set>
#include <utility>

#include "auth/key_file.h"
#include "auth/rpc_stream.h"

namespace trainfs::probe {
namespace {

constexpr auto kReplyTimeout = 60 * kj::SECONDS;

class RecordingStream final : public kj::AsyncIoStream {
 public:
  RecordingStream(kj::Own<kj::AsyncIoStream> inner, std::string& record)
      : inner_(kj::mv(inner)), record_(record) {}

  kj::Promise<size_t> tryRead(void* buffer, size_t minBytes, size_t maxBytes) override {
    return inner_->tryRead(buffer, minBytes, maxBytes).then([this, buffer](size_t bytes) {
      record_.append(static_cast<const char*>(buffer), bytes);
      return bytes;
    });
  }
  kj::Promise<void> write(const void* buffer, size_t size) override {
    return inner_->write(buffer, size);
  }
  kj::Promise<void> write(kj::ArrayPtr<const kj::ArrayPtr<const kj::byte>> pieces) override {
    return inner_->write(pieces);
  }
  kj::Promise<void> whenWriteDisconnected() override { return inner_->whenWriteDisconnected(); }
  void shutdownWrite() override { inner_->shutdownWrite(); }

 private:
  kj::Own<kj::AsyncIoStream> inner_;
  std::string& record_;
};

class ScriptedCallback final : public capnp::DynamicCapability::Server {
 public:
  ScriptedCallback(capnp::InterfaceSchema schema, Json replies, Received& received)
      : Server(schema), replies_(std::move(replies)), received_(received) {}

  kj::Promise<void> call(
      capnp::InterfaceSchema::Method method,
      capnp::CallContext<capnp::DynamicStruct, capnp::DynamicStruct> context) override {
    const std::string name = method.getProto().getName().cStr();
    received_.callbacks.push_back(name);
    fromJson(replies_.value(name, Json::object()), context.getResults(), nullptr);
    return kj::READY_NOW;
  }

 private:
  Json replies_;
  Received& received_;
};

// Maps the path of each capability in a type to its interface, or to "" if it is untyped.
void findCapabilities(capnp::Type type, const std::string& path, std::set<uint64_t> outer,
                      Json& found) {
  if (type.isInterface()) found[path] = type.asInterface().getUnqualifiedName().cStr();
  if (type.isAnyPointer() &&
      type.whichAnyPointerKind() == capnp::schema::Type::AnyPointer::Unconstrained::CAPABILITY)
    found[path] = "";
  if (type.isList()) findCapabilities(type.asList().getElementType(), path + "[]", outer, found);
  if (!type.isStruct() || !outer.insert(type.asStruct().getProto().getId()).second) return;
  const auto prefix = path.empty() ? path : path + ".";
  for (auto field : type.asStruct().getFields())
    findCapabilities(field.getType(), prefix + field.getProto().getName().cStr(), outer, found);
}

Json capabilitiesIn(capnp::StructSchema schema) {
  Json found = Json::object();
  findCapabilities(schema, "", {}, found);
  return found;
}

kj::Own<const kj::ReadableDirectory> openDirectory(const std::string& path) {
  const auto disk = kj::newDiskFilesystem();
  const kj::ReadableDirectory& root = disk->getRoot();
  return root.openSubdir(disk->getCurrentPath().eval(path.c_str()));
}

capnp::Capability::Client pipelinedCapability(capnp::DynamicStruct::Pipeline& results,
                                              const Json& path, size_t depth = 0) {
  auto next = results.get(path[depth].get<std::string>().c_str());
  if (depth + 1 == path.size()) return next.releaseAs<capnp::DynamicCapability>();
  auto inner = next.releaseAs<capnp::DynamicStruct>();
  return pipelinedCapability(inner, path, depth + 1);
}

}  // namespace

std::shared_ptr<auth::Keyring> keyringOf(const Json& command) {
  if (command.at("key").is_null()) return nullptr;
  return std::make_shared<auth::Keyring>(auth::loadKeyFile(command.at("key")));
}

SocketAddress loopbackPortOf(const Json& command) {
  return *numericAddress("127.0.0.1", command.at("port"));
}

RpcCommands::RpcCommands(kj::AsyncIoContext& io, const std::string& schemaDirectory,
                         Received& received)
    : io_(io),
      received_(received),
      schemaDirectory_(openDirectory(schemaDirectory)),
      includeDirectory_(openDirectory(TRAINFS_CAPNP_INCLUDES)),
      importPath_(includeDirectory_.get()) {
  for (const auto& name : schemaDirectory_->listNames()) {
    if (!name.endsWith(".capnp") || name == "buckets.capnp") continue;
    description_["files"].push_back(name.cStr());
    const auto file = parser_.parseFromDirectory(*schemaDirectory_, kj::Path(name),
                                                 kj::arrayPtr(&importPath_, 1));
    for (auto nested : file.getAllNested()) learn(nested, nested.getUnqualifiedName().cStr());
  }
  // The names of this file get a prefix.
  learn(parser_.parseFromDirectory(*schemaDirectory_, kj::Path("buckets.capnp"),
                                   kj::arrayPtr(&importPath_, 1)),
        "bucket");
}

void RpcCommands::learn(capnp::ParsedSchema schema, const std::string& name) {
  const auto node = schema.getProto();
  if (node.isInterface()) {
    KJ_REQUIRE(schema.asInterface().getSuperclasses().size() == 0, "inheritance is not supported");
    KJ_REQUIRE(interfaces_.emplace(name, schema.asInterface()).second, "ambiguous name", name);
    auto& methods = description_["interfaces"][name] = Json::object();
    for (auto method : schema.asInterface().getMethods())
      methods[method.getProto().getName().cStr()] = {
          {"takes", capabilitiesIn(method.getParamType())},
          {"returns", capabilitiesIn(method.getResultType())}};
  } else if (node.isStruct()) {
    structs_.emplace(name, schema.asStruct());
    for (auto member : schema.asStruct().getUnionFields())
      description_["unions"][name].push_back(member.getProto().getName().cStr());
  } else if (node.isEnum()) {
    for (auto value : schema.asEnum().getEnumerants())
      description_["enums"][name].push_back(value.getProto().getName().cStr());
  }
  for (auto nested : schema.getAllNested())
    learn(nested, name + "." + nested.getUnqualifiedName().cStr());
}

Json RpcCommands::handleFor(capnp::Capability::Client capability) {
  handles_.push_back(kj::mv(capability));
  return handles_.size() - 1;
}

Json RpcCommands::connect(const Json& command) {
  const auto port = command.at("reserved") ? auth::PlainPort::kReserved : auth::PlainPort::kAny;
  auto connected = auth::connectRpc(io_, keyringOf(command), {loopbackPortOf(command)}, port);
  try {
    auto stream =
        io_.provider->getTimer().timeoutAfter(kReplyTimeout, kj::mv(connected)).wait(io_.waitScope);
    connections_.push_back(
        kj::heap<Connection>(kj::heap<RecordingStream>(kj::mv(stream), received_.bytes)));
  } catch (const kj::Exception& exception) {
    return {{"exception", exception.getDescription().cStr()}};
  }
  return {{"handle", handleFor(connections_.back()->client.bootstrap())}};
}

capnp::RemotePromise<capnp::DynamicStruct> RpcCommands::send(capnp::Capability::Client target,
                                                             const Json& command) {
  const std::string method = command.at("method");
  const size_t dot = method.rfind('.');
  auto request = target.castAs<capnp::DynamicCapability>(interfaces_.at(method.substr(0, dot)))
                     .newRequest(method.substr(dot + 1).c_str());
  fromJson(command.at("params"), request,
           [this](capnp::InterfaceSchema schema, const Json& replies) {
             return capnp::DynamicCapability::Client(
                 kj::heap<ScriptedCallback>(schema, replies, received_));
           });
  return request.send();
}

// A call without a reply is an error of the test, not a refusal.
Json RpcCommands::outcomeOf(kj::Promise<capnp::Response<capnp::DynamicStruct>> reply) {
  auto outcome = reply.then(
      [this](capnp::Response<capnp::DynamicStruct>&& response) {
        const capnp::DynamicStruct::Reader results = response;
        auto keep = [this](capnp::Capability::Client client) { return handleFor(kj::mv(client)); };
        return Json{{"results", toJson(results, keep)}};
      },
      [](kj::Exception&& exception) {
        return Json{{"exception", exception.getDescription().cStr()}};
      });
  return io_.provider->getTimer().timeoutAfter(kReplyTimeout, kj::mv(outcome)).wait(io_.waitScope);
}

Json RpcCommands::call(const Json& command) {
  auto reply = send(handles_.at(command.at("handle")), command);
  std::vector<kj::Promise<capnp::Response<capnp::DynamicStruct>>> pipelined;
  for (const auto& next : command.at("pipelined"))
    pipelined.push_back(send(pipelinedCapability(reply, next.at("path")), next));
  Json outcome = outcomeOf(kj::mv(reply));
  for (auto& next : pipelined) outcome["pipelined"].push_back(outcomeOf(kj::mv(next)));
  return outcome;
}

Json RpcCommands::encode(const Json& command) const {
  capnp::MallocMessageBuilder message;
  const auto schema = structs_.at(command.at("type"));
  fromJson(command.at("value"), message.initRoot<capnp::DynamicStruct>(schema), nullptr);
  const auto words = capnp::messageToFlatArray(message);
  return {{"bytes", toHex(words.asBytes().begin(), words.asBytes().size())}};
}

Json RpcCommands::decode(const Json& command) const {
  const std::string bytes = fromHex(command.at("bytes").get<std::string>());
  kj::ArrayInputStream stream(kj::arrayPtr(bytes.data(), bytes.size()).asBytes());
  capnp::InputStreamMessageReader message(stream);
  const auto schema = structs_.at(command.at("type"));
  return {{"value", toJson(message.getRoot<capnp::DynamicStruct>(schema), nullptr)}};
}

}  // namespace trainfs::probe
