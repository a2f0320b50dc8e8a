#include "striping/encoding.h"

#include <algorithm>
#include <utility>

#include "striping/layout.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::striping {
namespace {

// A group already spreads a file over many OSTs. More stripes keep the fragments small enough to
// place, and to rebuild side by side.
constexpr uint64_t kEncodedBytesPerStripe = 4 * kGiB;
constexpr uint64_t kEncodedStripesMax = 256;

bool hasOnlyChainsOf(const Layout& layout, ParityCode code) {
  return std::ranges::all_of(layout.components, [code](const Component& component) {
    return std::ranges::all_of(component.chains,
                               [code](ChainId chain) { return codeOf(chain) == code; });
  });
}

std::string checkFormerShape(const Layout& layout) {
  const Layout former{.components = layout.former};
  if (former.components.empty() || anyInstantiated(former))
    return "an encoded layout needs a former shape without chains";
  if (auto error = checkLayout(former); !error.empty()) return "former " + error;
  if (bytesOnMdt(former, {0, kMdtBytesMax}) != bytesOnMdt(layout, {0, kMdtBytesMax}))
    return "the former shape has another part on the MDT";
  return {};
}

// The default number of copies may change before the file gets them back. A shape joins the parts
// of a split component, so it takes the most copies of any.
std::vector<Component> formerShapeOf(const Layout& source) {
  if (source.isEncoded()) return source.former;
  auto shape = shapeOf(source).components;
  for (Component& component : shape) {
    uint32_t copies = 0;
    for (const Component& placed : source.components) {
      if (placed.endBytes <= component.startBytes || placed.startBytes >= component.endBytes)
        continue;
      for (const ChainId chain : placed.chains) copies = std::max(copies, copiesOf(chain));
    }
    if (copies != 0) component.copies = static_cast<uint8_t>(copies);
  }
  return shape;
}

}  // namespace

std::string checkEncoding(const Layout& layout) {
  if ((layout.parity && !layout.parity.isValid()) || (layout.code && !layout.code.isValid()))
    return "the erasure code is not valid";
  if (!hasOnlyChainsOf(layout, layout.code)) return "a chain does not have the layout's code";
  if (!layout.isEncoded()) {
    const bool hasState = layout.encodedBytes != 0 || !layout.former.empty();
    return hasState ? "only an encoded layout has a former shape" : "";
  }
  if (layout.released) return "a released layout cannot be encoded";
  const size_t onMdt = bytesOnMdt(layout, {0, kMdtBytesMax}) == 0 ? 0 : 1;
  if (layout.components.size() != onMdt + 1 || layout.components.back().endBytes != kExtentEof)
    return "an encoded layout has one component on OSTs, without an end";
  if (layout.encodedBytes > kFileBytesMax) return "the encoded size is too large";
  return checkFormerShape(layout);
}

Layout encodingTarget(const Layout& source, ParityCode code, uint64_t sizeBytes,
                      const std::string& pool) {
  Layout target{.parity = source.parity,
                .code = code,
                .encodedBytes = sizeBytes,
                .former = formerShapeOf(source)};
  Component encoded{.stripeBytes = code.data * kParityUnitBytes, .pool = pool};
  encoded.stripeCount = static_cast<uint32_t>(
      std::clamp<uint64_t>(sizeBytes / kEncodedBytesPerStripe, 1, kEncodedStripesMax));
  if (!source.components.empty() && source.components.front().isOnMdt()) {
    target.components.push_back(source.components.front());
    encoded.startBytes = source.components.front().endBytes;
  }
  target.components.push_back(std::move(encoded));
  return target;
}

uint64_t encodedObjectBytes(const Layout& layout, const ObjectId& object) {
  if (!layout.isEncoded()) return 0;
  return objectSize(layout, object.component, wholeObject(object).stripe, layout.encodedBytes);
}

}  // namespace trainfs::striping
