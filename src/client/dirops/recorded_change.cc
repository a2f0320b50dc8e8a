#include "client/dirops/recorded_change.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <cstring>
#include <string_view>

namespace trainfs::client {

namespace {

constexpr uint32_t kRecordsVersionOfAllKinds = 2, kRecordsVersionOfRenames = 5;
constexpr size_t kRenamingOffset = HoldRecord::kTextBytes - sizeof(HoldRecord::Renaming);

using KindAndFact = std::pair<BatchedChange::Kind, HoldRecord::Fact>;
constexpr std::array kRecordedKinds{
    KindAndFact{BatchedChange::Kind::kCreate, HoldRecord::Fact::kCreate},
    KindAndFact{BatchedChange::Kind::kUnlink, HoldRecord::Fact::kUnlink},
    KindAndFact{BatchedChange::Kind::kMkdir, HoldRecord::Fact::kMkdir},
    KindAndFact{BatchedChange::Kind::kRmdir, HoldRecord::Fact::kRmdir},
    KindAndFact{BatchedChange::Kind::kSymlink, HoldRecord::Fact::kSymlink},
    KindAndFact{BatchedChange::Kind::kSetAttr, HoldRecord::Fact::kSetAttr},
    KindAndFact{BatchedChange::Kind::kRename, HoldRecord::Fact::kRename},
    KindAndFact{BatchedChange::Kind::kLink, HoldRecord::Fact::kLink},
    KindAndFact{BatchedChange::Kind::kUnlinkExtra, HoldRecord::Fact::kUnlinkExtra}};

void storeSetting(const SetAttrOp& op, HoldRecord& record) {
  const HoldRecord::Setting setting{.mask = op.mask,
                                    .mode = op.mode,
                                    .uid = op.uid,
                                    .gid = op.gid,
                                    .atimeSeconds = op.atime.seconds,
                                    .mtimeSeconds = op.mtime.seconds,
                                    .atimeNanoseconds = op.atime.nanoseconds,
                                    .mtimeNanoseconds = op.mtime.nanoseconds};
  std::memcpy(record.name.data(), &setting, sizeof setting);
}

SetAttrOp loadSetting(const HoldRecord& record) {
  HoldRecord::Setting setting;
  std::memcpy(&setting, record.name.data(), sizeof setting);
  return {.inode = record.inode,
          .mask = setting.mask,
          .mode = setting.mode,
          .uid = setting.uid,
          .gid = setting.gid,
          .atime = {setting.atimeSeconds, setting.atimeNanoseconds},
          .mtime = {setting.mtimeSeconds, setting.mtimeNanoseconds}};
}

void storeRenaming(const BatchedChange& change, HoldRecord& record) {
  record.permissions =
      change.newName.copy(record.name.data() + record.nameBytes, change.newName.size());
  const HoldRecord::Renaming renaming{change.otherDirectory, change.replaced};
  std::memcpy(record.name.data() + kRenamingOffset, &renaming, sizeof renaming);
}

void loadRenaming(const HoldRecord& record, BatchedChange& change) {
  HoldRecord::Renaming renaming;
  std::memcpy(&renaming, record.name.data() + kRenamingOffset, sizeof renaming);
  change.otherDirectory = renaming.otherDirectory;
  change.replaced = renaming.replaced;
  change.newName =
      std::string_view(record.name.data(), record.name.size())
          .substr(record.nameBytes, std::min<size_t>(record.permissions, kNameBytesMax));
  change.permissions = 0;
}

}  // namespace

RecordedChange::RecordedChange(RecordFile* file, const BatchedChange& change, uint64_t number) {
  if (file == nullptr || !change.isMutation()) return;
  if (change.needsWriteBehind()) file->raiseVersion(kRecordsVersionOfAllKinds);
  if (change.keepsInode()) file->raiseVersion(kRecordsVersionOfRenames);
  if (change.kind == BatchedChange::Kind::kCreate)
    created_ = {file, {change.inode, ChangeRecord::Stage::kUnreported}};
  const auto fact = std::ranges::find(kRecordedKinds, change.kind, &KindAndFact::first)->second;
  HoldRecord record{.directory = change.directory,
                    .inode = change.inode,
                    .number = number,
                    .seconds = change.time.seconds,
                    .nanoseconds = change.time.nanoseconds,
                    .uid = change.uid,
                    .gid = change.gid,
                    .permissions = change.permissions,
                    .fact = fact};
  record.nameBytes = static_cast<uint8_t>(change.name.copy(record.name.data(), kNameBytesMax));
  change.target.copy(record.name.data() + record.nameBytes, record.name.size() - record.nameBytes);
  if (fact == HoldRecord::Fact::kSetAttr) storeSetting(change.attributes, record);
  if (change.keepsInode()) storeRenaming(change, record);
  record_ = {file, record};
}

void RecordedChange::noteSent(const Request& request) {
  if (!record_) return;
  record_->session = request.session;
  record_->slot = request.slot;
  std::atomic_ref(record_->sequence).store(request.sequence, std::memory_order_release);
}

void RecordedChange::noteUnsent() {
  if (record_) std::atomic_ref(record_->sequence).store(0, std::memory_order_release);
}

// A new file is always open for writing, because only a writer can have its size recovered.
BatchedChange RecordedChange::change() const {
  const HoldRecord& record = *record_;
  const auto known = std::ranges::find(kRecordedKinds, record.fact, &KindAndFact::second);
  // The MDS refuses the unlink that a damaged record turns into, unless name and inode match.
  const auto kind = known != kRecordedKinds.end() ? known->first : BatchedChange::Kind::kUnlink;
  const std::string_view text(record.name.data(), record.name.size());
  BatchedChange change{.kind = kind,
                       .directory = record.directory,
                       .inode = record.inode,
                       .name = std::string(text.substr(0, record.nameBytes)),
                       .uid = record.uid,
                       .gid = record.gid,
                       .time = {record.seconds, record.nanoseconds},
                       .permissions = record.permissions,
                       .writing = kind == BatchedChange::Kind::kCreate};
  if (const auto rest = text.substr(record.nameBytes); kind == BatchedChange::Kind::kSymlink)
    change.target = rest.substr(0, rest.find('\0'));
  if (kind == BatchedChange::Kind::kSetAttr) change.attributes = loadSetting(record);
  if (change.keepsInode()) loadRenaming(record, change);
  return change;
}

std::optional<RecordedChange::Request> RecordedChange::request() const {
  if (!record_ || record_->sequence == 0) return std::nullopt;
  return Request{record_->session, record_->slot, record_->sequence};
}

}  // namespace trainfs::client
