#include "library/agent/capnp_json.h"

#include <kj/debug.h>

#include <nlohmann/json.hpp>
#include <utility>

namespace trainfs::library {
namespace {

using capnp::DynamicList;
using capnp::DynamicStruct;
using capnp::DynamicValue;
using Json = nlohmann::json;
using FieldType = capnp::schema::Type;

// The functions recurse only as deeply as the schema nests.
// NOLINTBEGIN(misc-no-recursion)

Json jsonOf(const DynamicValue::Reader& value);

Json jsonOfStruct(DynamicStruct::Reader message) {
  Json object = Json::object();
  for (const auto field : message.getSchema().getNonUnionFields())
    if (message.has(field)) object[field.getProto().getName().cStr()] = jsonOf(message.get(field));
  KJ_IF_MAYBE (active, message.which()) {
    object[active->getProto().getName().cStr()] = jsonOf(message.get(*active));
  }
  return object;
}

Json jsonOf(const DynamicValue::Reader& value) {
  switch (value.getType()) {
    case DynamicValue::VOID:
      return true;
    case DynamicValue::BOOL:
      return value.as<bool>();
    case DynamicValue::INT:
      return value.as<int64_t>();
    case DynamicValue::UINT:
      return value.as<uint64_t>();
    case DynamicValue::TEXT:
      return std::string(value.as<capnp::Text>().begin(), value.as<capnp::Text>().size());
    case DynamicValue::ENUM: {
      auto chosen = value.as<capnp::DynamicEnum>();
      KJ_IF_MAYBE (known, chosen.getEnumerant()) {
        return known->getProto().getName().cStr();
      }
      return chosen.getRaw();
    }
    case DynamicValue::LIST: {
      Json array = Json::array();
      for (const auto& element : value.as<DynamicList>()) array.push_back(jsonOf(element));
      return array;
    }
    case DynamicValue::STRUCT:
      return jsonOfStruct(value.as<DynamicStruct>());
    default:
      KJ_FAIL_REQUIRE("this type has no JSON form");
  }
}

template <typename Integer>
kj::Maybe<DynamicValue::Reader> integerOf(const Json& json) {
  const bool fits = json.is_number_unsigned()
                        ? std::in_range<Integer>(json.get<uint64_t>())
                        : json.is_number_integer() && std::in_range<Integer>(json.get<int64_t>());
  if (!fits) return nullptr;
  return DynamicValue::Reader(json.get<Integer>());
}

kj::StringPtr textOf(const std::string& text) {
  return {text.c_str(), text.size()};
}

// Null: the JSON value is not one of that type.
kj::Maybe<DynamicValue::Reader> scalarOf(const Json& json, capnp::Type type) {
  switch (type.which()) {
    case FieldType::VOID:
      if (!json.is_boolean() || !json.get<bool>()) return nullptr;
      return DynamicValue::Reader(capnp::VOID);
    case FieldType::BOOL:
      if (!json.is_boolean()) return nullptr;
      return DynamicValue::Reader(json.get<bool>());
    case FieldType::INT32:
      return integerOf<int32_t>(json);
    case FieldType::INT64:
      return integerOf<int64_t>(json);
    case FieldType::UINT8:
      return integerOf<uint8_t>(json);
    case FieldType::UINT16:
      return integerOf<uint16_t>(json);
    case FieldType::UINT32:
      return integerOf<uint32_t>(json);
    case FieldType::UINT64:
      return integerOf<uint64_t>(json);
    case FieldType::TEXT:
      if (!json.is_string()) return nullptr;
      return DynamicValue::Reader(capnp::Text::Reader(textOf(json.get_ref<const std::string&>())));
    case FieldType::ENUM:
      if (!json.is_string()) return nullptr;
      return type.asEnum()
          .findEnumerantByName(textOf(json.get_ref<const std::string&>()))
          .map([](auto enumerant) { return DynamicValue::Reader(capnp::DynamicEnum(enumerant)); });
    default:
      return nullptr;
  }
}

// The following functions return the path to the first error and its reason, or an empty string.
std::string fillStruct(const Json& json, DynamicStruct::Builder message);
std::string fillList(const Json& json, DynamicList::Builder list);

// `slot` is a field of a struct, or an index in a list.
std::string fillValue(const Json& json, capnp::Type type, auto parent, auto slot) {
  if (type.isStruct()) {
    if constexpr (std::is_integral_v<decltype(slot)>)
      return fillStruct(json, parent[slot].template as<DynamicStruct>());
    else
      return fillStruct(json, parent.init(slot).template as<DynamicStruct>());
  }
  if (type.isList()) {
    if (!json.is_array()) return ": not an array";
    return fillList(json, parent.init(slot, json.size()).template as<DynamicList>());
  }
  KJ_IF_MAYBE (value, scalarOf(json, type)) {
    parent.set(slot, *value);
    return {};
  }
  return ": the value has the wrong type or is out of range";
}

std::string fillList(const Json& json, DynamicList::Builder list) {
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto error = fillValue(json[i], list.getSchema().getElementType(), list, i);
    if (!error.empty()) return "[" + std::to_string(i) + "]" + error;
  }
  return {};
}

std::string fillStruct(const Json& json, DynamicStruct::Builder message) {
  if (!json.is_object()) return ": not an object";
  size_t unionMembers = 0;
  for (const auto& [name, value] : json.get_ref<const Json::object_t&>()) {
    std::string error = ": no such field";
    KJ_IF_MAYBE (field, message.getSchema().findFieldByName(textOf(name))) {
      if (value.is_null()) continue;
      if (field->getProto().getDiscriminantValue() != capnp::schema::Field::NO_DISCRIMINANT)
        ++unionMembers;
      error = fillValue(value, field->getType(), message, *field);
    }
    if (!error.empty()) return std::string(".").append(name).append(error);
  }
  if (message.getSchema().getUnionFields().size() != 0 && unionMembers != 1)
    return ": the union needs exactly one member";
  return {};
}

// NOLINTEND(misc-no-recursion)

}  // namespace

std::string toJson(DynamicStruct::Reader message) {
  return jsonOfStruct(message).dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::string fromJson(std::string_view text, DynamicStruct::Builder message) {
  const Json json = Json::parse(text, nullptr, /*allow_exceptions=*/false);
  const auto error = json.is_discarded() ? ": not valid JSON in UTF-8" : fillStruct(json, message);
  return error.empty() ? error : message.getSchema().getShortDisplayName().cStr() + error;
}

}  // namespace trainfs::library
