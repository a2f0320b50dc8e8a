// The check of `tfs doctor` for files that many clients use and few OSTs serve.
#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "admin/cluster/chains.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "admin/output/table.h"
#include "striping/layout.h"
#include "tfs/doctor/examination.h"
#include "tfs/move/target_layout.h"

namespace trainfs::tfs {
namespace {

using activity::ratio;

constexpr uint64_t kSpreadStripeBytesLeast = kMiB;
constexpr uint32_t kHotFileClientsLeast = 4;

// Of a parity group, only the members with data fragments get healthy reads.
std::vector<uint32_t> readOsts(const ClusterStatus& status, ChainId chain) {
  auto osts = ostsOf(&status, chain);
  if (isParityGroup(chain)) osts.resize(std::min<size_t>(osts.size(), codeOf(chain).data));
  return osts;
}

// A busy file, judged by the component that has the most data on each stripe.
class BusyFile {
 public:
  BusyFile(const Examination& exam, const activity::FileUse& file)
      : exam_(exam),
        file_(file),
        stripes_(file.shape.stripes != 0 ? file.shape.stripes : file.stripes),
        chain_(file.shape.stripes != 0 ? file.shape.chain : file.chain),
        holders_(readOsts(exam.status, chain_)),
        osts_(std::ranges::count_if(
            exam.status.osts,
            [&](const auto& ost) { return takesObjects(exam.status, ost, file.shape.pool); })),
        rate_(ratio(file.bytes(), exam.seen.change.fileWindowMilliseconds) * 1000) {
    for (const auto& ost : exam.seen.change.osts) {
      const double rate = exam.seen.perSecond(ost.usage.bytes());
      onAll_ += rate;
      if (std::ranges::count(holders_, ost.index) != 0) onHolders_ += rate;
    }
  }

  bool couldBeWider() const {
    return file_.sizeBytes >= activity::kRestripeBytesMin && servers() != 0 && servers() < osts_ &&
           stripes_ < file_.sizeBytes / kSpreadStripeBytesLeast && rate_ >= kMiB &&
           file_.bytes() >= file_.requests * 32 * kKiB;
  }

  // Caches may serve the file, or its OSTs may be no busier than the others.
  bool overloadsItsStripe() const {
    return stripes_ == 1 && (file_.mounts >= 2 || file_.threads >= 4) && onHolders_ >= rate_ / 4 &&
           rate_ >= onHolders_ / 3 &&
           onHolders_ >= onAll_ * std::min(3 * fairShare(), (1 + fairShare()) / 2);
  }

  // A report names only one chain of the file, so this compares the file with all traffic.
  bool dominatesTraffic() const {
    return file_.mounts >= kHotFileClientsLeast && onAll_ >= rate_ / 10 &&
           rate_ >= onAll_ * std::min(3 * fairShare(), 0.5);
  }

  DoctorFinding singleStripeFinding() const {
    std::vector<std::string> names;
    names.reserve(holders_.size());
    for (const uint32_t ost : holders_) names.push_back(exam_.ostName(ost));
    return finding("single_stripe_file", "a single stripe limits it",
                   fmt::format("that stripe is on {}, with {} of the traffic of {} OSTs",
                               listSome(names), formatPercent(onHolders_ / onAll_), osts_));
  }

  DoctorFinding hotFinding() const {
    return finding(
        "hot_file", "few OSTs serve it",
        fmt::format("its slowest part to read is on at most {} of {} OSTs", servers(), osts_));
  }

 private:
  size_t servers() const { return stripes_ * holders_.size(); }
  double fairShare() const { return ratio(servers(), osts_); }

  DoctorFinding finding(const char* kind, const char* cause, std::string evidence) const {
    return {{Rank::kSingleStripe, "striping", kind, "application"},
            file_.path,
            fmt::format("{} is a hot file, and {}", file_.path, cause),
            {fmt::format("it has {}; {} threads of {} clients use it at {}, mostly of job {}",
                         formatBytes(file_.sizeBytes), file_.threads, file_.mounts,
                         formatByteRate(rate_), file_.job),
             std::move(evidence)},
            remedy(),
            rate_};
  }

  // `-c` keeps the stripe size, with which the file may have too few chunks to reach every OST.
  std::string stripeSizeOption() const {
    if (file_.shape.stripeBytes <= std::max(file_.sizeBytes / osts_, kSpreadStripeBytesLeast))
      return "";
    const bool defaultFits = striping::kDefaultStripeBytes <= file_.sizeBytes / osts_;
    return fmt::format(
        "-S {}M ", (defaultFits ? striping::kDefaultStripeBytes : kSpreadStripeBytesLeast) / kMiB);
  }

  std::string remedy() const {
    const std::string decoding = isParityGroup(chain_) ? "--parity none " : "";
    const std::string command = "tfs migrate " + decoding + "-c -1 " + stripeSizeOption();
    const auto elsewhere = exam_.seen.filesElsewhere.find(file_.inode.value);
    if (elsewhere == exam_.seen.filesElsewhere.end()) return command + shellWord(file_.path);
    if (elsewhere->second.empty())
      return "its path is unknown, or it has been removed; for a file like it: " + command + "FILE";
    return fmt::format("in the top directory of a writable mount of {}: {}{}", exam_.status.fsname,
                       command, shellWord("." + elsewhere->second));
  }

  const Examination& exam_;
  const activity::FileUse& file_;
  const uint32_t stripes_;
  const ChainId chain_;                  // of the first stripe
  const std::vector<uint32_t> holders_;  // of the first stripe
  const size_t osts_;                    // that a migration could use
  const double rate_;
  double onHolders_ = 0, onAll_ = 0;
};

}  // namespace

void checkHotFiles(Examination& exam) {
  for (const auto& each : exam.seen.change.files) {
    const BusyFile file(exam, each);
    if (!file.couldBeWider()) continue;
    if (file.overloadsItsStripe())
      exam.findings.push_back(file.singleStripeFinding());
    else if (file.dominatesTraffic())
      exam.findings.push_back(file.hotFinding());
  }
  exam.checks.push_back(
      {"striping", fmt::format("{} busy files examined", exam.seen.change.files.size())});
}

}  // namespace trainfs::tfs
