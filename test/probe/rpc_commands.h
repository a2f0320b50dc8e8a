// Calls any method of any schema by its name. It parses the schemas when it starts, so it knows a
// new method without being rebuilt.
#pragma once

#include <capnp/rpc-twoparty.h>
#include <capnp/schema-parser.h>
#include <kj/async-io.h>
#include <kj/filesystem.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "auth/keyring.h"
#include "probe/json_values.h"
#include "trainfs/base/socket_address.h"

namespace trainfs::probe {

// What the servers have sent since the last command.
struct Received {
  std::string bytes;                   // after decryption, whether or not a field refers to them
  std::vector<std::string> callbacks;  // the names of the methods that they have called
};

// For the command's `key`, which names a file or is null.
std::shared_ptr<auth::Keyring> keyringOf(const Json& command);
// The command's `port` on 127.0.0.1. This program connects to no other address.
SocketAddress loopbackPortOf(const Json& command);

class RpcCommands {
 public:
  RpcCommands(kj::AsyncIoContext& io, const std::string& schemaDirectory, Received& received);

  // The methods of each interface with the interfaces that they take and return, the members of
  // each union, and the values of each enum.
  Json describe() const { return description_; }
  // {port, key, reserved} -> {handle}
  Json connect(const Json& command);
  // {handle, method: "Interface.name", params, pipelined: [{path, method, params}]}
  //   -> {results or exception, pipelined: [{results or exception}]}
  // A capability in `params` is an object with the results that each of its methods returns.
  Json call(const Json& command);
  // For the structs that calls carry as bytes, such as "bucket.Request".
  // {type, value} -> {bytes}, and the reverse.
  Json encode(const Json& command) const;
  Json decode(const Json& command) const;

 private:
  struct Connection {
    explicit Connection(kj::Own<kj::AsyncIoStream> connected) : stream(kj::mv(connected)) {}
    kj::Own<kj::AsyncIoStream> stream;
    capnp::TwoPartyClient client{*stream};
  };

  void learn(capnp::ParsedSchema schema, const std::string& name);
  capnp::RemotePromise<capnp::DynamicStruct> send(capnp::Capability::Client target,
                                                  const Json& command);
  Json outcomeOf(kj::Promise<capnp::Response<capnp::DynamicStruct>> reply);
  Json handleFor(capnp::Capability::Client capability);

  kj::AsyncIoContext& io_;
  Received& received_;
  kj::Own<const kj::ReadableDirectory> schemaDirectory_, includeDirectory_;
  const kj::ReadableDirectory* importPath_;
  capnp::SchemaParser parser_;
  std::map<std::string, capnp::InterfaceSchema> interfaces_;
  std::map<std::string, capnp::StructSchema> structs_;
  Json description_;
  std::vector<kj::Own<Connection>> connections_;
  std::vector<capnp::Capability::Client> handles_;
};

}  // namespace trainfs::probe
