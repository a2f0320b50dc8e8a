// Converts Cap'n Proto structs to JSON and back, in the form that trainfs_agent.h describes. It
// supports the types of buckets.capnp: no floats, Data or pointers of any type. Pure.
#pragma once

#include <capnp/dynamic.h>

#include <string>
#include <string_view>

namespace trainfs::library {

// Null pointers are left out. Invalid UTF-8 becomes U+FFFD, and an enumerant of a later schema its
// number. Throws kj::Exception if the message is malformed.
std::string toJson(capnp::DynamicStruct::Reader message);

// A field whose value is null counts as absent. Returns what is wrong, or an empty string.
std::string fromJson(std::string_view text, capnp::DynamicStruct::Builder message);

}  // namespace trainfs::library
