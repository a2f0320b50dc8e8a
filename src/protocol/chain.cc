#include "trainfs/protocol/chain.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include "trainfs/base/codec.h"

namespace trainfs {

namespace {

constexpr uint8_t kChainRowVersion = 1;
constexpr uint8_t kMemberComplete = 1, kMemberNew = 2, kMemberLeaving = 4, kMemberMustResign = 8;

void encodeMember(Writer& writer, const ChainMember& member) {
  const int flags = (member.complete ? kMemberComplete : 0) | (member.isNew ? kMemberNew : 0) |
                    (member.leaving ? kMemberLeaving : 0) |
                    (member.mustResign ? kMemberMustResign : 0);
  writer.put(member.ost).put(static_cast<uint8_t>(member.state)).put(static_cast<uint8_t>(flags));
  writer.put(member.ostVerifier).put(member.incarnation);
}

ChainMember decodeMember(Reader& reader) {
  const auto ost = reader.get<uint32_t>();
  const auto state = reader.get<uint8_t>();
  const auto flags = reader.get<uint8_t>();
  if (ost >= kSingleOstChains || state > static_cast<uint8_t>(MemberState::kLast) ||
      flags >= 2 * kMemberMustResign) {
    reader.fail();
    return {};
  }
  return {.ost = ost,
          .state = static_cast<MemberState>(state),
          .complete = (flags & kMemberComplete) != 0,
          .isNew = (flags & kMemberNew) != 0,
          .leaving = (flags & kMemberLeaving) != 0,
          .mustResign = (flags & kMemberMustResign) != 0,
          .ostVerifier = reader.get<uint64_t>(),
          .incarnation = reader.get<uint64_t>()};
}

}  // namespace

const ChainMember* ChainRow::find(uint32_t ost) const {
  const auto found = std::ranges::find(members, ost, &ChainMember::ost);
  return found == members.end() ? nullptr : &*found;
}

ChainMember* ChainRow::find(uint32_t ost) {
  const auto found = std::ranges::find(members, ost, &ChainMember::ost);
  return found == members.end() ? nullptr : &*found;
}

const ChainMember* ChainRow::head() const {
  const auto found = std::ranges::find_if(members, &ChainMember::serves);
  return found == members.end() ? nullptr : &*found;
}

uint32_t ChainRow::serving() const {
  return static_cast<uint32_t>(std::ranges::count_if(members, &ChainMember::serves));
}

std::vector<uint32_t> ChainRow::path() const {
  std::vector<uint32_t> osts;
  for (const auto state : {MemberState::kServing, MemberState::kSyncing})
    for (const auto& member : members)
      if (member.state == state) osts.push_back(member.ost);
  return osts;
}

std::string encodeChainRow(const ChainRow& row) {
  Writer writer;
  writer.put(kChainRowVersion).put(row.id.value).put(row.epoch);
  writer.put(static_cast<uint8_t>(row.activated)).put(row.verifier).putString(row.pool);
  writer.put(static_cast<uint8_t>(row.members.size()));
  for (const auto& member : row.members) encodeMember(writer, member);
  writer.put(static_cast<uint8_t>(row.former.size()));
  for (const uint32_t ost : row.former) writer.put(ost);
  return writer.take();
}

std::optional<ChainRow> decodeChainRow(std::string_view bytes) {
  Reader reader(bytes);
  if (reader.get<uint8_t>() != kChainRowVersion) return std::nullopt;
  ChainRow row;
  row.id.value = reader.get<uint32_t>();
  row.epoch = reader.get<uint32_t>();
  const auto activated = reader.get<uint8_t>();
  row.activated = activated != 0;
  row.verifier = reader.get<uint64_t>();
  row.pool = reader.getString(kPoolNameBytesMax);
  const auto members = reader.get<uint8_t>();
  if (row.copies() < 2 || row.copies() > kCopiesMax || row.epoch == 0 || activated > 1 ||
      members == 0 || members > kChainMembersMax)
    return std::nullopt;
  for (uint8_t i = 0; i < members; ++i) {
    const auto member = decodeMember(reader);
    if (std::as_const(row).find(member.ost) != nullptr) return std::nullopt;
    row.members.push_back(member);
  }
  const auto former = reader.get<uint8_t>();
  if (former > kFormerMembersMax) return std::nullopt;
  for (uint8_t i = 0; i < former; ++i) row.former.push_back(reader.get<uint32_t>());
  if (!reader.finished()) return std::nullopt;
  return row;
}

ChainRow publicRow(ChainRow row) {
  row.verifier = 0;
  for (auto& member : row.members) member.ostVerifier = member.incarnation = 0;
  return row;
}

const char* nameOf(MemberState state) {
  static constexpr std::array kNames = {"serving", "syncing", "offline", "last"};
  return kNames.at(static_cast<size_t>(state));
}

std::string chainName(ChainId chain) {
  return std::to_string(copiesOf(chain)) + "-" + std::to_string(chain.value % kChainsPerCopies);
}

std::optional<ChainId> parseChainName(std::string_view name) {
  if (name.size() < 3 || name[1] != '-') return std::nullopt;
  const auto copies = static_cast<uint32_t>(name[0] - '0');
  uint32_t number = 0;
  const auto [end, error] = std::from_chars(name.data() + 2, name.data() + name.size(), number);
  if (error != std::errc() || end != name.data() + name.size() || copies < 2 ||
      copies > kCopiesMax || number >= kChainsPerCopies)
    return std::nullopt;
  return replicatedChain(copies, number);
}

}  // namespace trainfs
