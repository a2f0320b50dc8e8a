#include "trainfs/protocol/chain.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include "trainfs/base/codec.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs {

namespace {

constexpr uint8_t kChainRowVersion = 1, kGroupRowVersion = 2;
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

bool isValidGroup(const ChainRow& row) {
  const ParityCode code = codeOf(row.id);
  if (!code.isValid() || row.activated) return false;
  std::array<size_t, kFragmentsMax> holders{};
  for (const ChainMember& member : row.members) {
    if (member.fragment >= code.fragments() || member.state == MemberState::kLast) return false;
    ++holders.at(member.fragment);
  }
  return std::all_of(holders.begin(), holders.begin() + code.fragments(),
                     [](size_t count) { return count >= 1 && count <= kMembersPerFragmentMax; });
}

bool isValidChain(const ChainRow& row) {
  return row.copies() >= 2 && row.copies() <= kCopiesMax && !row.members.empty() &&
         row.members.size() <= kChainMembersMax;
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

bool ChainRow::isWritable() const {
  if (isGroup()) return allServe() && members.size() == membersOf(id);
  return serving() >= copies() - 1;
}

uint32_t ChainRow::available() const {
  if (!isGroup()) return serving();
  uint32_t count = 0;
  for (uint32_t fragment = 0; fragment < membersOf(id); ++fragment)
    if (holderOf(fragment) != nullptr) ++count;
  return count;
}

int ChainRow::margin() const {
  return static_cast<int>(available()) - (isGroup() ? codeOf(id).data : 1);
}

const ChainMember* ChainRow::holderOf(uint32_t fragment) const {
  const auto found = std::ranges::find_if(members, [fragment](const ChainMember& member) {
    return member.serves() && member.fragment == fragment;
  });
  return found == members.end() ? nullptr : &*found;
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
  writer.put(row.isGroup() ? kGroupRowVersion : kChainRowVersion).put(row.id.value).put(row.epoch);
  writer.put(static_cast<uint8_t>(row.activated)).put(row.verifier).putString(row.pool);
  writer.put(static_cast<uint8_t>(row.members.size()));
  for (const auto& member : row.members) {
    encodeMember(writer, member);
    if (row.isGroup()) writer.put(member.fragment);
  }
  writer.put(static_cast<uint8_t>(row.former.size()));
  for (const uint32_t ost : row.former) writer.put(ost);
  return writer.take();
}

std::optional<ChainRow> decodeChainRow(std::string_view bytes) {
  Reader reader(bytes);
  const auto version = reader.get<uint8_t>();
  ChainRow row;
  row.id.value = reader.get<uint32_t>();
  if (version != (row.isGroup() ? kGroupRowVersion : kChainRowVersion)) return std::nullopt;
  row.epoch = reader.get<uint32_t>();
  const auto activated = reader.get<uint8_t>();
  row.activated = activated != 0;
  row.verifier = reader.get<uint64_t>();
  row.pool = reader.getString(kPoolNameBytesMax);
  const auto members = reader.get<uint8_t>();
  if (row.epoch == 0 || activated > 1) return std::nullopt;
  for (uint8_t i = 0; i < members; ++i) {
    auto member = decodeMember(reader);
    if (row.isGroup()) member.fragment = reader.get<uint8_t>();
    if (std::as_const(row).find(member.ost) != nullptr) return std::nullopt;
    row.members.push_back(member);
  }
  const auto former = reader.get<uint8_t>();
  if (former > kFormerMembersMax) return std::nullopt;
  for (uint8_t i = 0; i < former; ++i) row.former.push_back(reader.get<uint32_t>());
  if (!reader.finished() || !(row.isGroup() ? isValidGroup(row) : isValidChain(row)))
    return std::nullopt;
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
  const std::string kind =
      isParityGroup(chain) ? codeName(codeOf(chain)) : std::to_string(copiesOf(chain));
  return kind + "-" + std::to_string(chain.value % kChainsPerCopies);
}

std::optional<ChainId> parseChainName(std::string_view name) {
  const size_t dash = name.find('-');
  if (dash == std::string_view::npos) return std::nullopt;
  uint32_t number = 0;
  const char* const last = name.data() + name.size();
  const auto [end, error] = std::from_chars(name.data() + dash + 1, last, number);
  if (error != std::errc() || end != last || number >= kChainsPerCopies) return std::nullopt;
  if (const auto code = parseCode(name.substr(0, dash))) return parityGroup(*code, number);
  const auto copies = static_cast<uint32_t>(name[0] - '0');
  if (dash != 1 || copies < 2 || copies > kCopiesMax) return std::nullopt;
  return replicatedChain(copies, number);
}

}  // namespace trainfs
