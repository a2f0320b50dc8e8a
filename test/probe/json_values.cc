#include "probe/json_values.h"

#include <kj/debug.h>
#include <kj/encoding.h>

namespace trainfs::probe {
namespace {

using capnp::DynamicValue;

Json structToJson(capnp::DynamicStruct::Reader reader, const ExportCapability& exportCapability) {
  Json fields = Json::object();
  for (auto field : reader.getSchema().getFields()) {
    if (!reader.has(field)) continue;
    fields[field.getProto().getName().cStr()] = toJson(reader.get(field), exportCapability);
  }
  return fields;
}

// `slot` is a field of a struct, or an index of a list.
void assign(auto builder, auto slot, capnp::Type type, const Json& value,
            const ImportCapability& importCapability);

void listFromJson(const Json& values, capnp::DynamicList::Builder list,
                  const ImportCapability& importCapability) {
  const auto type = list.getSchema().getElementType();
  for (uint32_t index = 0; index < list.size(); ++index) {
    if (type.isStruct())
      fromJson(values[index], list[index].as<capnp::DynamicStruct>(), importCapability);
    else
      assign(list, index, type, values[index], importCapability);
  }
}

void assign(auto builder, auto slot, capnp::Type type, const Json& value,
            const ImportCapability& importCapability) {
  if (type.isList()) {
    auto list = builder.init(slot, value.size()).template as<capnp::DynamicList>();
    listFromJson(value, list, importCapability);
  } else if (type.isInterface()) {
    builder.set(slot, importCapability(type.asInterface(), value));
  } else if (type.isVoid()) {
    builder.set(slot, capnp::VOID);
  } else if (type.isData()) {
    const auto bytes = fromHex(value.get<std::string>());
    builder.set(slot, capnp::Data::Reader(kj::arrayPtr(bytes.data(), bytes.size()).asBytes()));
  } else if (type.isEnum()) {
    const auto name = value.get<std::string>();
    builder.set(slot, capnp::DynamicEnum(type.asEnum().getEnumerantByName(name.c_str())));
  } else if (value.is_string()) {
    builder.set(slot, capnp::Text::Reader(value.get_ref<const std::string&>().c_str()));
  } else if (value.is_boolean()) {
    builder.set(slot, value.get<bool>());
  } else if (value.is_number_unsigned()) {
    builder.set(slot, value.get<uint64_t>());
  } else {
    builder.set(slot, value.get<double>());
  }
}

}  // namespace

std::string toHex(const void* data, size_t size) {
  return kj::encodeHex(kj::arrayPtr(static_cast<const kj::byte*>(data), size)).cStr();
}

std::string fromHex(std::string_view hex) {
  const auto bytes = kj::decodeHex(kj::arrayPtr(hex.data(), hex.size()));
  KJ_REQUIRE(!bytes.hadErrors, "malformed hexadecimal text");
  return {bytes.begin(), bytes.end()};
}

Json toJson(const DynamicValue::Reader& value, const ExportCapability& exportCapability) {
  switch (value.getType()) {
    case DynamicValue::BOOL:
      return value.as<bool>();
    case DynamicValue::INT:
      return value.as<int64_t>();
    case DynamicValue::UINT:
      return value.as<uint64_t>();
    case DynamicValue::FLOAT:
      return value.as<double>();
    case DynamicValue::TEXT:
      return value.as<capnp::Text>().cStr();
    case DynamicValue::DATA:
      return toHex(value.as<capnp::Data>().begin(), value.as<capnp::Data>().size());
    case DynamicValue::ENUM:
      return KJ_REQUIRE_NONNULL(value.as<capnp::DynamicEnum>().getEnumerant())
          .getProto()
          .getName()
          .cStr();
    case DynamicValue::STRUCT:
      return structToJson(value.as<capnp::DynamicStruct>(), exportCapability);
    case DynamicValue::LIST: {
      Json elements = Json::array();
      for (const auto& element : value.as<capnp::DynamicList>())
        elements.push_back(toJson(element, exportCapability));
      return elements;
    }
    case DynamicValue::CAPABILITY:
      return exportCapability(value.as<capnp::DynamicCapability>());
    case DynamicValue::ANY_POINTER:
      if (!value.as<capnp::AnyPointer>().isCapability()) return Json::object();
      return exportCapability(value.as<capnp::AnyPointer>().getAs<capnp::Capability>());
    default:
      return nullptr;
  }
}

void fromJson(const Json& fields, capnp::DynamicStruct::Builder builder,
              const ImportCapability& importCapability) {
  for (const auto& [name, value] : fields.items()) {
    auto field = builder.getSchema().getFieldByName(name.c_str());
    if (field.getType().isStruct())
      fromJson(value, builder.init(field).as<capnp::DynamicStruct>(), importCapability);
    else
      assign(builder, field, field.getType(), value, importCapability);
  }
}

}  // namespace trainfs::probe
