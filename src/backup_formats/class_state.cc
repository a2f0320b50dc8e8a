#include "backup_formats/class_state.h"

#include "backup_formats/manifest.h"
#include "trainfs/base/codec.h"

namespace trainfs::backup {
namespace {

constexpr uint8_t kClassStateVersion = 1;
constexpr size_t kStateTextBytesMax = 128 * kKiB;

void putStateList(Writer& out, const auto& all, const auto& putOne) {
  out.put(uint64_t{all.size()});
  for (const auto& each : all) putOne(each);
}

void getStateList(Reader& in, const auto& getOne) {
  for (auto left = in.get<uint64_t>(); left != 0 && in.ok(); --left) getOne();
}

std::string getStatePath(Reader& in) {
  std::string path(in.getString(kStateTextBytesMax));
  if (!isPlainRelativePath(path)) in.fail();
  return path;
}

template <typename Enum>
Enum getStateEnum(Reader& in, Enum last) {
  const auto value = in.get<uint8_t>();
  if (value > static_cast<uint8_t>(last)) in.fail();
  return in.ok() ? static_cast<Enum>(value) : last;
}

}  // namespace

std::string encodeClassState(const ClassState& state) {
  Writer out;
  out.put(kClassStateVersion).put(state.run).put(state.baseRun);
  out.putString(state.backupId).putString(state.baseId);
  out.put(state.deltas).put(state.policyDigest).put(state.quotasDigest).put(state.treeFiles);
  putStateList(out, state.cursors, [&](const ChangeCursor& cursor) {
    out.putString(cursor.history).put(cursor.user).put(cursor.index);
  });
  putStateList(out, state.members, [&](const auto& member) {
    out.put(member.first).put(static_cast<uint8_t>(member.second));
  });
  putStateList(out, state.guests,
               [&](const auto& guest) { out.put(guest.first).put(guest.second); });
  putStateList(out, state.linked, [&](const auto& link) {
    out.putString(link.first).put(static_cast<uint8_t>(link.second));
  });
  putStateList(out, state.retries, [&](uint64_t inode) { out.put(inode); });
  putStateList(out, state.substitutes, [&](const std::string& path) { out.putString(path); });
  return out.take();
}

std::optional<ClassState> decodeClassState(std::string_view bytes) {
  Reader in(bytes);
  if (in.get<uint8_t>() != kClassStateVersion) return std::nullopt;
  ClassState state;
  for (uint64_t* number : {&state.run, &state.baseRun}) *number = in.get<uint64_t>();
  for (std::string* id : {&state.backupId, &state.baseId}) *id = in.getString(kStateTextBytesMax);
  for (uint64_t* number :
       {&state.deltas, &state.policyDigest, &state.quotasDigest, &state.treeFiles})
    *number = in.get<uint64_t>();
  getStateList(in, [&] {
    state.cursors.push_back(
        {std::string(in.getString(kStateTextBytesMax)), in.get<uint32_t>(), in.get<uint64_t>()});
  });
  getStateList(in, [&] {
    const auto inode = in.get<uint64_t>();
    state.members[inode] = getStateEnum(in, MemberKind::kOther);
  });
  getStateList(in, [&] {
    const auto inode = in.get<uint64_t>();
    state.guests[inode] = in.get<int64_t>();
  });
  getStateList(in, [&] {
    const auto path = getStatePath(in);
    state.linked[path] = getStateEnum(in, LinkRole::kTarget);
  });
  getStateList(in, [&] { state.retries.insert(in.get<uint64_t>()); });
  getStateList(in, [&] { state.substitutes.insert(getStatePath(in)); });
  return in.finished() ? std::optional(std::move(state)) : std::nullopt;
}

}  // namespace trainfs::backup
