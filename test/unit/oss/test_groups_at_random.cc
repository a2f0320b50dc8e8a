// Random damage to the files and indexes of a parity group, while members are down, repair, and
// are replaced by mistake. TRAINFS_SCHEDULES sets the number of groups.
#include <algorithm>
#include <array>
#include <catch2/catch_test_macros.hpp>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "group_fixture.h"
#include "lib/cpp/seed.h"

namespace trainfs::oss::groups_test {

constexpr uint32_t kFragments = kGroupCode.fragments();

class GroupSchedule {
 public:
  explicit GroupSchedule(uint64_t seed) : random_(seed) { f_.sealAll(); }

  // Returns whether the object is whole again.
  bool runRound() {
    std::set<uint32_t> damaged;
    faults_ = {};
    for (uint64_t faults = random_.between(1, 5); faults > 0; --faults) {
      const uint32_t i = anyFragment();
      damaged.insert(i);
      faults_.at(i).isWitness = false;
      damage(i);
      if (f_.holder(i).store.hasFile(GroupFixture::id(i))) f_.makeOld(i);  // rot sets no mtime
    }
    if (random_.chance(40)) replaceByMistake(anyFragment());
    for (uint64_t down = random_.between(0, 3); down > 0; --down) takeDown(anyFragment());
    if (hasUndetectableDamage()) return false;
    for (uint64_t steps = random_.between(0, 6); steps > 0; --steps) scrub(anyFragment());
    f_.setState({0, 1, 2, 3, 4, 5}, MemberState::kServing);

    bool isReported = false;
    for (int pass = 0; pass < 4 && !isWhole(); ++pass) {
      isReported = false;
      for (uint32_t i = 0; i < kFragments; ++i) isReported |= scrub(i);
    }
    INFO(steps_);
    if (isWhole()) return true;
    CHECK(damaged.size() > kGroupCode.parity);
    CHECK(isReported);
    return false;
  }

 private:
  struct Faults {
    bool isWitness = true;  // undamaged, on its old OST, and up
    bool hasZeroedBlock = false, hasLostChecksums = false, isShort = false;
    bool hasFalseHole() const { return hasZeroedBlock && hasLostChecksums; }
  };

  // A zeroed block whose checksum is lost too looks like a hole to its own member. Only a table and
  // another data fragment together outvote it, and only in a file of the right length.
  bool hasUndetectableDamage() const {
    const auto data = std::span(faults_).first(kGroupCode.data);
    const auto parity = std::span(faults_).subspan(kGroupCode.data);
    const auto wrong = std::ranges::find_if(data, &Faults::hasFalseHole);
    return wrong != data.end() &&
           (wrong->isShort || std::ranges::count_if(faults_, &Faults::hasFalseHole) > 1 ||
            std::ranges::none_of(data, &Faults::isWitness) ||
            std::ranges::none_of(parity, &Faults::isWitness));
  }

  uint32_t anyFragment() { return random_.between(0, kFragments - 1); }
  uint32_t note(const std::string& step, uint32_t i) {
    steps_ += step + " " + std::to_string(i) + "; ";
    return i;
  }

  void damage(uint32_t i) {
    if (f_.fileOf(i).size() != f_.fragments[i].size()) return;
    // Few blocks, so that faults meet: two with data, one of zeros, and the table.
    const std::vector<uint64_t> blocks{0, 1, 9, i < kGroupCode.data ? 0U : 16U};
    const uint64_t block = blocks[random_.between(0, blocks.size() - 1)];
    switch (random_.between(0, 8)) {
      case 0:
        if (block == 16) return damageChecksum(i);
        [[fallthrough]];
      case 1:
        return f_.corrupt(note("flip block " + std::to_string(block) + " of", i), block);
      case 2:
        faults_.at(i).hasZeroedBlock = true;
        return zero(note("zero block " + std::to_string(block) + " of", i), block);
      case 3:
        faults_.at(i).isShort = true;
        return std::filesystem::resize_file(f_.pathOf(note("shorten", i)), block * kBlockBytes);
      case 4:
        return f_.destroy(note("destroy", i));
      case 5:
        if (!f_.holder(i).store.hasRecord(GroupFixture::id(i))) return;
        faults_.at(i).hasLostChecksums = true;
        return f_.loseChecksums(note("lose the checksums of", i));
      case 6:
        return f_.corruptRecord(note("corrupt the record of", i));
      case 7:
        return f_.loseSeal(note("lose the marks of", i), /*isOpenAgain=*/false);
      default:
        return f_.loseSeal(note("open", i), /*isOpenAgain=*/true);
    }
  }

  void zero(uint32_t i, uint64_t block) {
    overwrite(i, block * kBlockBytes, std::string(blockOf(f_.fragments[i], block).size(), '\0'));
  }

  // A false hole in the table, or false data.
  void damageChecksum(uint32_t i) {
    const uint64_t block = random_.chance(50) ? 1 : 9;
    note("swap hole and data in the table, at block " + std::to_string(block) + " of", i);
    overwrite(i, FragmentShape::ofObject(kGroupCode, 1).tableOffset(block),
              std::string(sizeof(uint64_t), static_cast<char>(block == 1 ? 0 : i)));
  }

  void overwrite(uint32_t i, uint64_t offsetBytes, const std::string& bytes) {
    std::fstream file(f_.pathOf(i), std::ios::in | std::ios::out | std::ios::binary);
    REQUIRE(file.seekp(static_cast<std::streamoff>(offsetBytes)) << bytes);
  }

  void takeDown(uint32_t i) {
    faults_.at(i).isWitness = false;
    f_.setState({note("down", i)}, MemberState::kOffline);
  }

  // The OST is found again when its successor has rebuilt what it can.
  void replaceByMistake(uint32_t i) {
    const uint32_t old = f_.row.members[note("replace", i)].ost;
    // The new member may still have this fragment from an earlier round.
    if (formerFaults_.at(i).hasFalseHole()) faults_.at(i) = formerFaults_.at(i);
    faults_.at(i).isWitness = false;
    formerFaults_.at(i) = faults_.at(i);
    f_.row.former.clear();
    f_.row.members[i] = {.ost = spare_,
                         .state = MemberState::kSyncing,
                         .isNew = true,
                         .fragment = static_cast<uint8_t>(i)};
    f_.nextEpoch();
    f_.runUntil([&] { return !f_.holder(i).board.reports().empty(); });
    f_.row.members[i] = {.ost = spare_,
                         .state = MemberState::kServing,
                         .complete = true,
                         .fragment = static_cast<uint8_t>(i)};
    f_.row.former = {old};
    spare_ = old;
    f_.nextEpoch();
  }

  // Returns whether it has reported a loss. No right block of a file may change.
  bool scrub(uint32_t i) {
    const Bytes before = f_.fileOf(note("scrub", i));
    const int repaired = f_.repair(i).errnoOrZero();
    const int compared = f_.compare(i).errnoOrZero();
    const Bytes after = f_.fileOf(i);
    INFO(steps_);
    const Bytes& right = f_.fragments[i];
    for (uint64_t block = 0; block < blocksOf(right.size()); ++block) {
      CAPTURE(block);
      checkRead(i, block);
      if (before.size() != right.size() || !isRight(i, block, blockOf(before, block))) continue;
      REQUIRE(after.size() == right.size());
      REQUIRE(isRight(i, block, blockOf(after, block)));
    }
    return repaired == EIO || compared == EIO;
  }

  // A client reads a data fragment without any other witness.
  void checkRead(uint32_t i, uint64_t block) {
    if (i >= kGroupCode.data) return;
    const auto bytes = f_.readBlock(i, block);
    if (bytes && bytes->size() == kBlockBytes) REQUIRE(isRight(i, block, *bytes));
  }

  static std::span<const std::byte> blockOf(const Bytes& bytes, uint64_t block) {
    const auto rest = std::span(bytes).subspan(block * kBlockBytes);
    return rest.first(std::min<size_t>(rest.size(), kBlockBytes));
  }
  bool isRight(uint32_t i, uint64_t block, std::span<const std::byte> bytes) const {
    const auto right = blockOf(f_.fragments[i], block);
    return std::memcmp(right.data(), bytes.data(), right.size()) == 0;
  }
  bool isWhole() {
    for (uint32_t i = 0; i < kFragments; ++i)
      if (!f_.hasRightFile(i) || !f_.readsRight(f_.row.members[i].ost, i)) return false;
    return true;
  }

  test::Random random_;
  GroupFixture f_;
  uint32_t spare_ = kSpareOst;
  std::array<Faults, kFragments> faults_;        // of this round
  std::array<Faults, kFragments> formerFaults_;  // of the copies that replaced members have kept
  std::string steps_;
};

TEST_CASE("a group heals M damaged fragments, and makes no damage worse", "[oss][parity]") {
  SEEDED(random);
  const char* given = std::getenv("TRAINFS_SCHEDULES");
  for (uint64_t left = given != nullptr ? std::stoull(given) : 10; left > 0; --left) {
    GroupSchedule schedule(random.between(0, UINT64_MAX));
    int rounds = 3;
    while (rounds > 0 && schedule.runRound()) --rounds;
  }
}

}  // namespace trainfs::oss::groups_test
