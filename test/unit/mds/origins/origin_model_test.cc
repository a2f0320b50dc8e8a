// Random restores, releases, exports, writes and clones, against a model of each file's contents.
#include <map>
#include <vector>

#include "lib/cpp/seed.h"
#include "origin_fixture.h"

namespace trainfs::mds::origin_model_test {

// Contents are numbers. An object's ETag is the number of its contents.
class Model : OriginFixture {
 public:
  explicit Model(test::Random& random) : random_(random) {
    contents_[linked] = "etag";
    contents_[released(folder, "second")] = "etag";
  }

  void step() {
    const InodeId inode =
        std::next(contents_.begin(), random_.between(0, contents_.size() - 1))->first;
    const uint32_t generation = layoutOf(inode).generation;
    act(inode);
    CHECK(layoutOf(inode).generation >= generation);
    for (const auto& [each, contents] : contents_)
      if (!isDirty(each)) REQUIRE(originOf(each).etag == contents);
    requireConsistent();
  }

 private:
  void act(InodeId inode) {
    switch (random_.between(0, 9)) {
      case 0:
        return startFill(inode);
      case 1:
      case 2:
        return finish(fills_);
      case 3:
        release(inode);
        return;
      case 4:
        return modify(inode);
      case 5:
        error(OpenWriteOp{inode}, writer);
        return;
      case 6:
        return startExport(inode);
      case 7:
        return finish(exports_);
      case 8:
        return addClone(inode);
      default:
        for (const auto& [each, contents] : contents_) error(ReleaseOp{each}, writer);
    }
  }

  void startFill(InodeId inode) {
    if (!layoutOf(inode).released) return;
    const InodeId fill = filled(inode, random_.chance(50) ? placedLayout() : layoutOnMdt());
    fills_.push_back({inode, fill, originOf(inode)});
  }

  void startExport(InodeId inode) {
    const uint64_t attempt = ++counter_;
    if (error(BeginExportOp{inode, "corpus", "key", attempt}) != 0) return;
    const Origin object{"corpus", "key", std::to_string(attempt), contents_[inode],
                        attributes(inode).sizeBytes};
    exports_.push_back({inode, recordOf(inode).exportId, attempt, object});
  }

  // Commits come in any order, and some come twice.
  template <typename Op>
  void finish(std::vector<Op>& pending) {
    if (pending.empty()) return;
    const auto chosen = pending.begin() + random_.between(0, pending.size() - 1);
    const bool wasReleased = layoutOf(chosen->inode).released;
    const int failed = error(*chosen, agent);
    REQUIRE((failed == 0 || failed == ESTALE));
    if (wasReleased && !layoutOf(chosen->inode).released)
      REQUIRE(chosen->origin.etag == contents_[chosen->inode]);
    if (random_.chance(25)) return;
    if constexpr (std::is_same_v<Op, CommitFillOp>) error(ReleaseOp{chosen->fill}, agent);
    pending.erase(chosen);
  }

  // The MDS does not see a write to an OST: its write mark has to be enough.
  void modify(InodeId inode) {
    const bool mayWrite = related(*view(), Relation::kWriter, writer, inode) &&
                          !layoutOf(inode).released && !hasSeal(inode);
    if (!mayWrite) {
      if (random_.chance(50) || truncate(inode, 0) != 0) return;
      REQUIRE(truncate(inode, kSizeBytes) == 0);
    }
    contents_[inode] = std::to_string(++counter_);
  }

  void addClone(InodeId source) {
    constexpr size_t kFilesMax = 4;
    if (contents_.size() == kFilesMax) return;
    contents_[clone(source, std::to_string(++counter_), random_.chance(50))] = contents_[source];
  }

  test::Random& random_;
  std::map<InodeId, std::string> contents_;
  std::vector<CommitFillOp> fills_;
  std::vector<CommitExportOp> exports_;
  uint64_t counter_ = 0;
};

TEST_CASE("a clean file always has the contents of its origin", "[mds]") {
  SEEDED(random);
  for (int round = 0; round < 10; ++round) {
    Model model(random);
    for (int step = 0; step < 200; ++step) model.step();
  }
}

}  // namespace trainfs::mds::origin_model_test
