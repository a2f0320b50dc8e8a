// Copies of the arguments of a FUSE handler, for calling it after libfuse's own call has returned.
#pragma once

#include <optional>
#include <string>
#include <type_traits>

namespace trainfs::client {

template <typename Value>
class SavedArgument {
  static_assert(std::is_arithmetic_v<Value>);

 public:
  SavedArgument(Value value, bool /*isData*/) : value_(value) {}
  Value get() { return value_; }

 private:
  Value value_;
};

// A structure on libfuse's stack, or null.
template <typename Structure>
class SavedArgument<Structure*> {
 public:
  SavedArgument(Structure* value, bool /*isData*/) {
    if (value != nullptr) value_ = *value;
  }
  Structure* get() { return value_ ? &*value_ : nullptr; }

 private:
  std::optional<Structure> value_;
};

// A name, or with `isData` the bytes of a write, which must stay where they are.
template <>
class SavedArgument<const char*> {
 public:
  SavedArgument(const char* value, bool isData)
      : data_(isData ? value : nullptr), name_(isData ? "" : value) {}
  const char* get() { return data_ != nullptr ? data_ : name_.c_str(); }

 private:
  const char* data_;
  std::string name_;
};

}  // namespace trainfs::client
