#include "striping/layout_record.h"

#include <algorithm>

#include "striping/copies.h"
#include "striping/layout.h"
#include "trainfs/base/codec.h"

namespace trainfs::striping {
namespace {

constexpr uint8_t kVersionWithCopies = 2, kVersionWithSplits = 3, kVersionWithSharing = 4;
constexpr uint8_t kVersionReleased = 5, kVersionWithParity = 6;
constexpr uint8_t kHasChains = 1;
constexpr uint8_t kHasExists = 2;

// The lowest one that can hold the layout.
uint8_t versionOf(const Layout& layout) {
  if (layout.usesParity()) return kVersionWithParity;
  if (layout.released) return kVersionReleased;
  if (layout.sharing != 0) return kVersionWithSharing;
  const auto endsInStripe = [](const Component& component) {
    return component.endBytes != kExtentEof && component.stripeBytes != 0 &&
           component.endBytes % component.stripeBytes != 0;
  };
  if (std::ranges::any_of(layout.components, endsInStripe)) return kVersionWithSplits;
  return usesCopies(layout) ? kVersionWithCopies : kLayoutRecordVersion;
}

void encodeComponent(Writer& writer, const Component& component, bool withCopies) {
  uint8_t flags = 0;
  if (!component.chains.empty()) flags |= kHasChains;
  if (!component.exists.empty()) flags |= kHasExists;
  writer.put(component.startBytes).put(component.endBytes);
  writer.put(static_cast<uint8_t>(component.pattern)).put(flags);
  if (withCopies) writer.put(component.copies);
  writer.put(component.stripeBytes).put(component.stripeCount).put(component.stripeOffset);
  writer.putString(component.pool);
  writer.put(static_cast<uint16_t>(component.ostList.size()));
  for (uint32_t ost : component.ostList) writer.put(ost);
  for (ChainId chain : component.chains) writer.put(chain.value);
  for (size_t i = 0; i < component.exists.size(); i += 8) {
    uint8_t bits = 0;
    for (size_t bit = 0; bit < 8 && i + bit < component.exists.size(); bit++)
      bits |= static_cast<uint8_t>(component.exists[i + bit]) << bit;
    writer.put(bits);
  }
}

void decodeExists(Reader& reader, Component& component) {
  component.exists.resize(component.stripeCount);
  for (size_t i = 0; i < component.exists.size(); i += 8) {
    auto bits = reader.get<uint8_t>();
    for (size_t bit = 0; bit < 8; bit++) {
      bool exists = bits >> bit & 1;
      if (i + bit < component.exists.size())
        component.exists[i + bit] = exists;
      else if (exists)
        reader.fail();
    }
  }
}

void decodeComponent(Reader& reader, Component& component, bool withCopies) {
  component.startBytes = reader.get<uint64_t>();
  component.endBytes = reader.get<uint64_t>();
  component.pattern = static_cast<Pattern>(reader.get<uint8_t>());
  auto flags = reader.get<uint8_t>();
  if (withCopies) component.copies = reader.get<uint8_t>();
  component.stripeBytes = reader.get<uint64_t>();
  component.stripeCount = reader.get<uint32_t>();
  component.stripeOffset = reader.get<uint32_t>();
  component.pool = reader.getString(kPoolNameBytesMax);
  auto osts = reader.get<uint16_t>();
  if (osts > kStripesMax || (flags & ~(kHasChains | kHasExists)) != 0) return reader.fail();
  for (uint16_t i = 0; i < osts && reader.ok(); i++)
    component.ostList.push_back(reader.get<uint32_t>());
  if (flags == 0) return;
  // Checked before anything is sized by it; also refuses kStripeCountAll, which has no chains.
  if (component.stripeCount > kStripesMax) return reader.fail();
  if (flags & kHasChains)
    for (uint32_t i = 0; i < component.stripeCount && reader.ok(); i++)
      component.chains.push_back({reader.get<uint32_t>()});
  if (flags & kHasExists) decodeExists(reader, component);
}

void encodeComponents(Writer& writer, const std::vector<Component>& components, bool withCopies) {
  writer.put(static_cast<uint8_t>(components.size()));
  for (const Component& component : components) encodeComponent(writer, component, withCopies);
}

void decodeComponents(Reader& reader, std::vector<Component>& components, bool withCopies) {
  auto count = reader.get<uint8_t>();
  if (count > kComponentsMax) return reader.fail();
  for (uint8_t i = 0; i < count && reader.ok(); i++)
    decodeComponent(reader, components.emplace_back(), withCopies);
}

void encodeParity(Writer& writer, const Layout& layout) {
  writer.put(layout.parity.data).put(layout.parity.parity);
  writer.put(layout.code.data).put(layout.code.parity);
  if (!layout.isEncoded()) return;
  writer.put(layout.encodedBytes);
  encodeComponents(writer, layout.former, true);
}

void decodeParity(Reader& reader, Layout& layout) {
  layout.parity = {reader.get<uint8_t>(), reader.get<uint8_t>()};
  layout.code = {reader.get<uint8_t>(), reader.get<uint8_t>()};
  if (!layout.isEncoded()) return;
  layout.encodedBytes = reader.get<uint64_t>();
  decodeComponents(reader, layout.former, true);
}

}  // namespace

std::string encodeLayout(const Layout& layout) {
  Writer writer;
  const uint8_t version = versionOf(layout);
  const bool withParity = version == kVersionWithParity;
  writer.put(version);
  if (withParity) writer.put(static_cast<uint8_t>(layout.released));
  writer.put(layout.generation);
  if (version == kVersionWithSharing || withParity)
    writer.put(layout.sharing).put(layout.source.value);
  if (withParity) encodeParity(writer, layout);
  encodeComponents(writer, layout.components, version >= kVersionWithCopies);
  return writer.take();
}

Result<Layout> decodeLayout(std::string_view bytes) {
  Layout layout;
  if (bytes.empty()) return layout;
  Reader reader(bytes);
  auto version = reader.get<uint8_t>();
  if (version < kLayoutRecordVersion || version > kVersionWithParity) return Errno(EPROTO);
  const bool withParity = version == kVersionWithParity;
  if (withParity && reader.get<uint8_t>() > 1) return Errno(EPROTO);
  layout.released = isReleasedRecord(bytes);
  layout.generation = reader.get<uint32_t>();
  if (version == kVersionWithSharing || withParity) {
    layout.sharing = reader.get<uint32_t>();
    layout.source.value = reader.get<uint64_t>();
    if (layout.source != kNoInode && !layout.isShared()) return Errno(EPROTO);
  }
  if (withParity) decodeParity(reader, layout);
  decodeComponents(reader, layout.components, version >= kVersionWithCopies);
  if (!reader.finished() || !checkLayout(layout).empty()) return Errno(EPROTO);
  if (versionOf(layout) != version) return Errno(EPROTO);  // each layout has one encoding
  return layout;
}

bool isReleasedRecord(std::string_view bytes) {
  if (isParityRecord(bytes)) return bytes.size() > 1 && bytes[1] == 1;
  return !bytes.empty() && bytes.front() == kVersionReleased;
}

bool isParityRecord(std::string_view bytes) {
  return !bytes.empty() && bytes.front() == kVersionWithParity;
}

}  // namespace trainfs::striping
