// What each operation declares: its form in the log, and its footprint.
#include "lib/cpp/operations.h"

#include <catch2/catch_test_macros.hpp>
#include <string>
#include <string_view>

#include "mds/state/model/command_record.h"
#include "mds/state/model/record_codec.h"

namespace trainfs::mds::operations_test {

struct WithNumber {
  static constexpr uint8_t kNumber = 0;
};
struct WithLevel {
  FeatureLevel featureLevel() const;
};
struct WithGrowth {
  Growth growth() const;
};
struct WithFootprint {
  Footprint footprint() const;
};
struct WithFields {
  static void fields(auto& codec, auto& op);
};
template <typename... Declared>
struct Declaration : Declared... {};
template <typename... Declared>
constexpr bool kSuffices = DescribedOperation<Declaration<Declared...>, RecordEncoder>;

static_assert(kSuffices<WithNumber, WithLevel, WithGrowth, WithFootprint, WithFields>);
static_assert(!kSuffices<WithLevel, WithGrowth, WithFootprint, WithFields>);
static_assert(!kSuffices<WithNumber, WithGrowth, WithFootprint, WithFields>);
static_assert(!kSuffices<WithNumber, WithLevel, WithFootprint, WithFields>);
static_assert(!kSuffices<WithNumber, WithLevel, WithGrowth, WithFields>);
static_assert(!kSuffices<WithNumber, WithLevel, WithGrowth, WithFootprint>);

struct LoggedForm {
  std::string_view name;
  int number, level;
  std::string_view bytes;  // after the header, in hex; (N) is N zero bytes, and L the layout
};

// Of oneOfEachOperation(). A row never changes once it is released.
constexpr LoggedForm kLoggedForms[] = {
    {"Create", 0, 0, "01(7)01(3)6ea481000012(3)05(7)01(3)740001010103(7)L"},
    {"Link", 1, 0, "01(7)02(7)01(3)6e"},
    {"Unlink", 2, 0, "01(7)01(3)6e02(3)07(7)08(7)09(7)0a(7)"},
    {"Rmdir", 3, 0, "01(7)01(3)6e02(3)07(7)08(7)09(7)0a(7)"},
    {"Rename", 4, 0, "01(7)01(3)6102(7)01(3)62010102(3)07(7)08(7)09(7)0a(7)0103(7)"},
    {"SetAttr", 5, 0,
     "01(7)03(3)04(3)05(3)06(3)07(7)08(7)09(3)f6ffffffffffffff0b(3)0c(3)0d(7)0e(3)"},
    {"SetXattr", 6, 0, "01(7)01(3)6e03(3)7600770101"},
    {"RemoveXattr", 7, 0, "01(7)01(3)6e"},
    {"SetLayout", 8, 0, "01(7)L0101"},
    {"Report", 9, 0, "01(7)02(7)03(7)04(7)05(3)02(3)0607(3)0809(3)01010a(7)01"},
    {"OpenWrite", 10, 0, "01(7)"},
    {"Instantiate", 11, 0, "01(7)0202(3)03(3)04(3)"},
    {"Release", 12, 0, "01(7)"},
    {"OpenSession", 13, 0, "06(3)636c69656e7401"},
    {"EndSession", 14, 0, "01(7)"},
    {"Reaped", 15, 0, "01(7)02(3)"},
    {"RegisterOst", 16, 0,
     "01(3)04(3)7575696404(3)686f737402(3)0200030004(7)05(7)0104(3)6e6f646504(3)7261636b"},
    {"RegisterChangelog", 17, 0, "01(3)6e"},
    {"DeregisterChangelog", 18, 0, "01(3)"},
    {"ClearChangelog", 19, 0, "01(3)02(7)"},
    {"TrimChangelog", 20, 0, ""},
    {"BeginTruncation", 21, 0,
     "01(7)02(3)03(3)04(3)05(3)06(7)07(7)08(3)09(7)0a(3)0b(3)0c(7)0d(3)0e000f(7)"},
    {"EndTruncation", 22, 0, "01(7)0200"},
    {"Accessed", 23, 0, "02(3)01(7)02(7)03(3)04(7)05(7)06(7)07(3)08(7)"},
    {"SetQuota", 24, 0, "0101(3)02(7)03(7)04(7)05(7)"},
    {"SetQuotaGrace", 25, 0, "0201(7)02(7)"},
    {"Mend", 26, 0, "03(3)6b6579ffffffffffffffff02(7)03(7)"},
    {"Prepare", 27, 0,
     "07(7)01(3)01(7)04(3)6e616d6502(7)03(7)04(7)0501(3)06(7)07(7)08(7)09(7)0a(7)01(3)0b(7)06(3)"
     "7265636f726401(3)04(3)6e616d6505(3)76616c756501(3)0c(7)06(3)7265636f726401(3)04(3)6e616d6505("
     "3)76616c756501(11)010002(11)020003(7)04000d(7)0e(3)0f(7)10(3)11(7)12(7)01(3)03(3)6b657905(3)"
     "656e74727901(3)13(7)01"},
    {"Settle", 28, 0, "07(7)0101(3)01(7)02(11)"},
    {"Decide", 29, 0,
     "08(7)05(3)61736b656401(3)01(7)04(3)6e616d6502(7)03(7)04(7)0501(3)06(7)07(7)08(7)09(7)0a(7)01("
     "3)0b(7)06(3)7265636f726401(3)04(3)6e616d6505(3)76616c756501(3)0c(7)06(3)7265636f726401(3)04("
     "3)6e616d6505(3)76616c756501(11)010002(11)020003(7)04000d(7)0e(3)0f(7)10(3)11(7)12(7)01(3)03("
     "3)6b657905(3)656e74727901(3)13(7)0101(3)01(7)02(7)02(3)0100020003(7)04(7)0100"},
    {"ForgetDecision", 30, 0, "09(7)"},
    {"RegisterMdt", 31, 0, "010002(7)01(3)06(3)686f73743a31"},
    {"Configure", 32, 0, "06(3)636f6e666967"},
    {"CountElsewhere", 33, 0, "0102(3)01(3)02(7)03(7)04(3)05(7)06(7)"},
    {"Write", 34, 0, "01(7)02(7)03(3)6400650101"},
    {"Lapse", 35, 0, "01(7)01"},
    {"RaiseLevel", 36, 1, "01(3)01(3)"},
    {"StoreChains", 37, 3, "02(3)03(3)726f7707(3)616e6f74686572"},
    {"HoldDirectory", 38, 4, "01(7)e803(6)02(3)LL"},
    {"Batch", 39, 11,
     "09(4)01(7)e803(6)01(3)6e02(3)03(3)04(7)05(3)a40100000102(8)e803(6)e803(6)02(7)03(7)04(7)05(3)"
     "01(8)01010a(7)0103(8)e803(6)0101(7)e803(6)01(3)6e02(3)03(3)06(7)07(3)0501(7)e903(6)01(3)6402("
     "3)03(3)06(7)07(3)ed01000007e903(6)ea03(6)01(3)7302(3)03(3)06(7)07(3)06(3)74617267657408e903("
     "6)ea03(26)f7020000c001000004(3)05(3)06(7)07(3)08(7)09(3)0601(7)e903(6)01(3)6402(3)03(3)06(7)"
     "07(3)0401(15)02(3)07(7)08(7)09(7)0a(7)"},
    {"BeginMove", 40, 5, "01(7)02(7)L03(3)"},
    {"PlaceMove", 41, 5, "01(7)02(7)0302(3)04(3)05(3)"},
    {"SwapLayout", 42, 5, "01(7)02(7)01(4)01(3)"},
    {"EndMove", 43, 5, "01(7)02(7)"},
    {"SplitComponent", 44, 5, "01(7)02(3)03000001(5)01(3)04(3)"},
    {"Heat", 45, 5, "(4)"},
    {"BindSession", 46, 6, "01(7)02(7)06(3)736563726574"},
    {"StoreKeys", 47, 6, "01(7)06(3)706f6c69637901(3)0b(3)43617574682f6b65792f6106(3)7265636f7264"},
    {"Clone", 48, 7, "01(7)02(7)03(7)04(3)05(3)02(3)06(3)07(3)01"},
    {"Unshare", 49, 7, "01(7)"},
    {"SwapShared", 50, 7, "01(7)02(7)01(4)01(3)03(3)02(3)04(7)05(7)"},
    {"KeepReplaced", 51, 7, "01(7)"},
    {"ReleaseReplaced", 52, 7, "02(3)03(3)6b657907(3)616e6f74686572"},
    {"Tree", 53, 9, "01(3)0301(7)01(3)6e02(7)03(7)04(7)05(3)02(3)06(7)07(7)01"},
    {"Uncharge", 54, 9, "02(3)01(7)02(7)03(3)6b6579"},
    {"InterruptMove", 55, 9, "01(7)02(7)03(7)"},
    {"RaiseGrantEra", 56, 9, "02(7)"},
    {"BufferWrites", 57, 11, "01(7)"},
    {"IdleSession", 58, 12, "01(7)02(3)02(7)03(7)"},
    {"CountTotals", 59, 12, ""},
    {"PassTotals", 60, 12, "02(3)01(7)02(7)"},
    {"ReceiveTotals", 61, 12,
     "010001(3)02(7)03(7)04(7)05(7)06(7)07(7)08(7)09(7)0a(7)0b(7)0c(7)0d(7)0e(7)0f(7)"},
    {"AcknowledgeTotals", 62, 12, "01(3)01(7)02(7)03(7)04(7)05(7)06(7)07(7)08(7)09(7)0a(7)"},
    {"StoreBucketLink", 63, 13,
     "06(3)6275636b657401(7)0c(3)73333a2f2f6275636b65742f0102(7)03(7)04(7)01"},
    {"Import", 64, 13,
     "01(7)02(3)03(3)a4010000L01(3)01(3)6e06(3)6275636b657405(3)612f6b657907(3)76657273696f6e04(3)"
     "6574616701(7)04(7)0105(7)06(7)02(3)07(7)08(7)09(7)0a(7)"},
    {"RemoveImported", 65, 13,
     "01(7)01(3)6e02(3)07(7)08(7)09(7)0a(7)06(3)6275636b657405(3)612f6b657907(3)76657273696f6e04(3)"
     "6574616701(7)01"},
    {"ForgetOrigins", 66, 13, "06(3)6275636b657402(3)01(7)02(7)"},
    {"BeginFill", 67, 13,
     "01(7)06(3)6275636b657405(3)612f6b657907(3)76657273696f6e04(3)6574616701(7)02(7)L"},
    {"CommitFill", 68, 13,
     "01(7)02(7)06(3)6275636b657405(3)612f6b657907(3)76657273696f6e04(3)6574616701(7)"},
    {"ReleaseData", 69, 13,
     "01(7)06(3)6275636b657405(3)612f6b657907(3)76657273696f6e04(3)6574616701(7)"},
    {"BeginExport", 70, 13, "01(7)06(3)6275636b657405(3)612f6b657902(7)"},
    {"CommitExport", 71, 13,
     "01(7)02(7)03(7)06(3)6275636b657405(3)612f6b657907(3)76657273696f6e04(3)6574616701(7)"},
    {"StoreOstCommits", 72, 14, "01(3)01(3)02(7)03(7)04(7)"},
    {"UpdateVersions", 73, 15,
     "01(3)01(7)06(3)6275636b657405(3)612f6b657907(3)76657273696f6e04(3)6574616701(7)02(3)7632"},
    {"PinOrigins", 74, 15,
     "06(3)6275636b657405(3)612f6b657907(3)76657273696f6e04(3)6574616701(7)02(3)01(7)02(7)"},
    {"Adopt", 75, 15,
     "01(7)06(3)6275636b657405(3)612f6b657907(3)76657273696f6e04(3)6574616701(7)02(7)010103(7)"},
    {"BeginFills", 76, 15,
     "01(3)01(7)06(3)6275636b657405(3)612f6b657907(3)76657273696f6e04(3)6574616701(7)02(7)L"},
    {"EndFills", 77, 15,
     "01(3)01(7)02(7)06(3)6275636b657405(3)612f6b657907(3)76657273696f6e04(3)6574616701(7)03(3)"},
    {"PinSnapshot", 78, 16, "01(7)02(7)03(7)04(3)"},
    {"Trash", 79, 17,
     "03(3)0101(7)01(3)6e02(7)0301(7)01(3)6e02(7)03(7)04(7)05(7)01(3)6d06(3)05(20)07(7)08(7)09(3)"
     "0a(7)(32)"},
};

std::string expand(std::string_view form, const Layout& layout) {
  std::string bytes;
  while (!form.empty()) {
    size_t used = 2;
    if (form.front() == 'L') {
      used = 1;
      bytes += Writer().putString(striping::encodeLayout(layout)).take();
    } else if (form.front() == '(') {
      used = form.find(')') + 1;
      bytes.append(std::stoul(std::string(form.substr(1))), '\0');
    } else {
      bytes += static_cast<char>(std::stoi(std::string(form.substr(0, used)), nullptr, 16));
    }
    form.remove_prefix(used);
  }
  return bytes;
}

TEST_CASE("each operation keeps its number, level and bytes in the log") {
  const auto all = oneOfEachOperation();
  REQUIRE(all.size() == std::variant_size_v<Operation>);
  REQUIRE(all.size() == std::size(kLoggedForms));
  const Layout& layout = std::get<CreateOp>(all.front()).layout;
  const std::string header = expand("01(7)020003(7)04(3)05(3)01(3)06(3)07(7)08(3)", layout);
  for (size_t i = 0; i < all.size(); ++i) {
    const auto& form = kLoggedForms[i];
    INFO(form.name);
    std::string expected{static_cast<char>(9 + form.level), static_cast<char>(form.number)};
    expected += header;
    expected += expand(form.bytes, layout);
    CHECK(encodeCommand({{1}, 2, 3, {4, 5, {6}}, {7, 8}, all[i]}) == expected);
    CHECK(encodeCommand(decodeCommand(expected)) == expected);
  }
}

TEST_CASE("the renames and links of a batch keep their level and bytes in the log") {
  const std::string expected = expand(
      "192701(7)020003(7)04(3)05(3)01(3)06(3)07(7)08(3)03(3)"
      "0901(7)02(7)01(3)6103(3)04(3)05(7)06(3)07(7)01(3)6208(7)"
      "0a01(7)02(7)01(3)6303(3)04(3)05(7)06(3)07(7)"
      "0b07(7)02(7)01(3)6203(3)04(3)05(7)06(3)01(11)",
      {});
  CHECK(encodeCommand({{1}, 2, 3, {4, 5, {6}}, {7, 8}, batchOfRenames()}) == expected);
  CHECK(encodeCommand(decodeCommand(expected)) == expected);
  CHECK_THROWS(decodeCommand('\x18' + expected.substr(1)));
}

TEST_CASE("a hold with a series of layouts keeps its bytes in the log") {
  const Layout layout = std::get<CreateOp>(oneOfEachOperation().front()).layout;
  const auto bytes = encodeCommand({.op = HoldDirectoryOp{{1}, {1000}, {layout}, {{5}, {6}}}});
  CHECK(bytes.front() == 25);
  CHECK(bytes.ends_with(expand("01(7)e803(6)01(3)L02(3)05(3)06(3)", layout)));
  CHECK(encodeCommand(decodeCommand(bytes)) == bytes);
}

TEST_CASE("the parts of the trash and the leader's decision keep their bytes in the log") {
  const std::string expected = expand(
      "1a1b01(7)020003(7)04(3)05(3)01(3)06(3)07(7)08(3)07(7)(21)"
      "01(3)01(7)01(3)6e02(7)0203(7)04(3)05(7)01(3)6806(7)0708(3)09(7)0a(3)0b(3)0c(3)01(3)610d(3)"
      "01000e(7)0f(7)10(3)11(7)01"
      "01(3)01(7)02(7)03(7)04(7)05(3)06(3)07(7)"
      "01(3)08(7)01(3)7209(7)"
      "02(3)01(7)02(7)03(7)04(3)05(3)06(7)01(3)68",
      {});
  CHECK(encodeCommand(commandWithTrash()) == expected);
  CHECK(encodeCommand(decodeCommand(expected)) == expected);
  CHECK_THROWS(decodeCommand('\x19' + expected.substr(1)));
  CHECK(encodeCommand({.op = UnlinkOp{}}).front() == 9);
  CHECK(encodeCommand({.op = UnlinkOp{}, .trashing = {.removals = {1}}}).front() == 26);
}

TEST_CASE("an operation needs a higher level only if it uses a newer field") {
  CHECK(featureLevelOf(SetAttrOp{.mask = kAddMarks}) == 7);
  CHECK(featureLevelOf(SetAttrOp{.mask = kRemoveMarks}) == 7);
  CHECK(featureLevelOf(ConfigureOp{"\1"}) == 0);
  CHECK(featureLevelOf(ConfigureOp{"\2"}) == 2);
  CHECK(featureLevelOf(ConfigureOp{"\3"}) == 3);
  CHECK(featureLevelOf(ConfigureOp{"\4"}) == 5);
  CHECK(featureLevelOf(RaiseLevelOp{0, 0}) == 1);
  CHECK(featureLevelOf(RaiseLevelOp{9, 8}) == 9);
  CHECK(featureLevelOf(BatchOp{.changes = {BatchedChange{}}}) == 4);
  CHECK(featureLevelOf(StoreBucketLinkOp{.link = {.endpoint = "host"}}) == 15);
  CHECK(featureLevelOf(RemoveImportedOp{.within = {1}}) == 15);
  CHECK(featureLevelOf(ReleaseDataOp{.isCurrent = true}) == 15);
}

TEST_CASE("an unnamed file has a directory but changes no entry") {
  const CreateOp op{.parent = kRootInode, .unnamed = true};
  const Footprint footprint = op.footprint();
  CHECK(footprint.directories() == std::vector{kRootInode});
  CHECK(footprint.changedEntries().empty());
}

TEST_CASE("a rename unlinks its target, and an exchange moves it") {
  for (const bool exchange : {false, true}) {
    const RenameOp op{kRootInode, "a", kRootInode, "b", false, exchange};
    const Footprint footprint = op.footprint();
    REQUIRE(footprint.changedEntries().size() == 2);
    CHECK(footprint.directories().size() == 1);
    CHECK(footprint.entries()[1].before ==
          (exchange ? TouchedEntry::Old::kMoved : TouchedEntry::Old::kUnlinked));
  }
}

}  // namespace trainfs::mds::operations_test
