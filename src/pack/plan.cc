#include "pack/plan.h"

#include <spdlog/fmt/fmt.h>
#include <xxhash.h>

#include <algorithm>
#include <map>
#include <set>
#include <span>

#include "pack/files.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs::pack {
namespace {

constexpr size_t kSplitTypesMax = 64, kSplitTypeBytesMax = 64;

// The files of one key, sorted by name.
using Sample = std::span<const SourceFile* const>;

std::string typeOf(const SourceFile& file) {
  return lowerCase(splitName(file.name).type);  // as WebDataset reads it
}

std::string_view keyOf(Sample sample) {
  return splitName(sample.front()->name).key;
}

// Sets aside the files that are no part of a sample, and returns the others.
std::vector<const SourceFile*> sampleFiles(const std::vector<SourceFile>& files, Plan& plan,
                                           std::vector<const SourceFile*>& extras) {
  // By name, the directory "a.b/" would come between "a.a" and "a.c".
  std::vector<std::pair<std::string_view, const SourceFile*>> byKey;
  byKey.reserve(files.size());
  for (const SourceFile& file : files) byKey.emplace_back(splitName(file.name).key, &file);
  std::ranges::sort(byKey);
  std::vector<const SourceFile*> parts;
  std::set<std::string> types;  // of the present sample
  for (const auto& each : byKey) {
    const SourceFile& file = *each.second;
    if (file.extraReason != nullptr) {
      extras.push_back(&file);
      plan.extras.push_back({file.name, file.extraReason});
      continue;
    }
    const SampleName name = splitName(file.name);
    if (!name.type.empty() && (parts.empty() || splitName(parts.back()->name).key != name.key))
      types.clear();
    if (!name.type.empty() && types.insert(typeOf(file)).second) {
      parts.push_back(&file);
      continue;
    }
    extras.push_back(&file);
    plan.extras.push_back({file.name, name.type.empty()
                                          ? "its name is not KEY.TYPE"
                                          : "its type differs from another only in letter case"});
  }
  return parts;
}

std::vector<Sample> groupByKey(const std::vector<const SourceFile*>& parts) {
  std::vector<Sample> samples;
  for (auto begin = parts.begin(); begin != parts.end();) {
    const std::string_view key = splitName((*begin)->name).key;
    const auto end = std::find_if(begin, parts.end(), [key](const SourceFile* file) {
      return splitName(file->name).key != key;
    });
    samples.emplace_back(begin, end);
    begin = end;
  }
  return samples;
}

std::map<std::string, uint64_t> countTypes(const std::vector<Sample>& samples) {
  std::map<std::string, uint64_t> counts;
  for (const Sample sample : samples)
    for (const SourceFile* file : sample) ++counts[typeOf(*file)];
  return counts;
}

Parts usualParts(const std::vector<Sample>& samples) {
  Parts parts;
  for (const auto& [type, count] : countTypes(samples))
    if (2 * count >= samples.size()) parts.push_back({type});
  return parts;
}

// Empty if the sample is complete.
std::string missingParts(Sample sample, const Parts& parts) {
  std::string missing;
  for (const auto& types : parts) {
    const auto isOfPart = [&](const SourceFile* file) {
      return std::ranges::count(types, typeOf(*file)) != 0;
    };
    if (std::ranges::none_of(sample, isOfPart))
      missing += fmt::format("{}{}", missing.empty() ? "" : ", ", fmt::join(types, "|"));
  }
  return missing;
}

void shuffleByKey(std::vector<Sample>& samples, uint64_t seed) {
  std::vector<std::pair<uint64_t, Sample>> hashed;
  hashed.reserve(samples.size());
  for (const Sample sample : samples) {
    const std::string_view key = keyOf(sample);
    hashed.emplace_back(XXH3_64bits_withSeed(key.data(), key.size(), seed), sample);
  }
  std::ranges::sort(hashed, {},
                    [](const auto& each) { return std::pair(each.first, each.second.data()); });
  std::ranges::transform(hashed, samples.begin(), &std::pair<uint64_t, Sample>::second);
}

// Each gets a tar file of its own in every shard.
std::vector<std::string> splitTypes(const std::vector<Sample>& samples) {
  std::vector<std::string> types;
  for (const auto& [type, count] : countTypes(samples)) {
    if (types.size() == kSplitTypesMax || type.size() > kSplitTypeBytesMax)
      throw Failure(EINVAL, "--split-by-type takes up to 64 types of up to 64 bytes, and '" + type +
                                "' is beyond that; a type is all that follows the first dot");
    types.push_back(type);
  }
  return types;
}

// Cuts a sequence of samples into shards.
class ShardCutter {
 public:
  // Without `types`, a shard has one tar file.
  ShardCutter(Plan& plan, const PlanOptions& options, std::vector<std::string> types, bool isExtra)
      : plan_(plan), options_(options), types_(std::move(types)), isExtra_(isExtra) {}

  void add(Sample sample, const SizeEstimate& estimate) {
    std::vector<uint64_t> bytes(std::max<size_t>(types_.size(), 1));
    for (const SourceFile* file : sample)
      bytes[tarOf(*file)] += tarHeaderBytes(file->name.size()) + paddedSize(estimate(*file));
    bool fits = count_ != 0 && indexBytes_ < kPlannedIndexBytesMax;
    for (size_t tar = 0; fits && tar < bytes.size(); ++tar)
      fits = tarBytes_[tar] + (bytes[tar] / 2) <= options_.shardBytes;
    if (!fits) beginShard(bytes.size());
    PlannedShard& shard = plan_.shards.back();
    shard.listed.samples += isExtra_ ? 0 : 1;
    for (size_t tar = 0; tar < bytes.size(); ++tar) tarBytes_[tar] += bytes[tar];
    for (const SourceFile* file : sample) {
      shard.members.push_back({file, tarOf(*file)});
      shard.sourceBytes += file->sizeBytes;
      indexBytes_ += plannedIndexBytes(file->name.size());
      mix(file->fingerprintText());
    }
  }

 private:
  uint32_t tarOf(const SourceFile& file) const {
    return types_.empty() ? 0 : std::ranges::lower_bound(types_, typeOf(file)) - types_.begin();
  }

  void mix(std::string_view text) {
    uint64_t& fingerprint = plan_.shards.back().listed.fingerprint;
    fingerprint = XXH3_64bits_withSeed(text.data(), text.size(), fingerprint);
  }

  void beginShard(size_t tars) {
    const std::string stem = fmt::format("{}-{:06}", isExtra_ ? "extra" : "shard", count_++);
    PlannedShard& shard = plan_.shards.emplace_back();
    shard.listed.index = stem + ".idx";
    shard.isExtra = isExtra_;
    mix(codecName(options_.codec));
    for (size_t tar = 0; tar < tars; ++tar) {
      const std::string name = stem + "." + (types_.empty() ? "tar" : types_[tar]);
      // The prefix keeps it apart from the partial index, also for the type "idx".
      shard.tars.push_back(
          {types_.empty() ? name : name + ".tar", fmt::format("{}data.{}", kPartialPrefix, name)});
      shard.listed.tars.push_back(shard.tars.back().name);
      mix(shard.tars.back().name);
    }
    tarBytes_.assign(tars, 0);
    indexBytes_ = 0;
  }

  Plan& plan_;
  const PlanOptions& options_;
  const std::vector<std::string> types_;  // sorted
  const bool isExtra_;
  size_t count_ = 0;
  std::vector<uint64_t> tarBytes_;
  uint64_t indexBytes_ = 0;
};

}  // namespace

SampleName splitName(std::string_view name) {
  const size_t begin = name.rfind('/') + 1, dot = name.find('.', begin);
  // WebDataset reserves names of the form __NAME__, at the top and as types.
  const std::string_view top = name.substr(0, name.find('/'));
  if (dot == std::string_view::npos || dot == begin || dot + 1 == name.size() ||
      (top.starts_with("__") && top.ends_with("__")) || name.substr(dot + 1).starts_with("__"))
    return {name, {}};
  return {name.substr(0, dot), name.substr(dot + 1)};
}

std::string parseParts(std::string_view text, Parts& parts) {
  parts = Parts(1, std::vector<std::string>(1));
  for (const char letter : lowerCase(text)) {
    if (letter == ',') parts.emplace_back();
    if (letter == ',' || letter == '|') {
      parts.back().emplace_back();
    } else if (std::string& type = parts.back().back();
               letter != ' ' && (!type.empty() || (letter != '.' && letter != '*'))) {
      type += letter;
    }
  }
  for (const auto& types : parts)
    if (std::ranges::any_of(types, &std::string::empty))
      return "--parts must list types, as in 'txt,jpg|png', not '" + std::string(text) + "'";
  return {};
}

Manifest Plan::manifest() const {
  Manifest manifest;
  for (const PlannedShard& shard : shards)
    (shard.isExtra ? manifest.extras : manifest.shards).push_back(shard.listed);
  return manifest;
}

Plan makePlan(const std::vector<SourceFile>& files, const PlanOptions& options,
              const SizeEstimate& estimate) {
  Plan plan;
  std::vector<const SourceFile*> extras;
  const auto parts = sampleFiles(files, plan, extras);
  auto samples = groupByKey(parts);
  const Parts expected = options.parts.empty() ? usualParts(samples) : options.parts;
  std::erase_if(samples, [&](Sample sample) {
    const std::string missing = missingParts(sample, expected);
    if (missing.empty()) return false;
    plan.incomplete.push_back({std::string(keyOf(sample)), "it lacks " + missing});
    if (!options.keepsIncomplete) extras.insert(extras.end(), sample.begin(), sample.end());
    return !options.keepsIncomplete;
  });
  plan.samples = samples.size();
  if (options.shuffles) shuffleByKey(samples, options.seed);
  ShardCutter cutter(plan, options,
                     options.splitsByType ? splitTypes(samples) : std::vector<std::string>(),
                     false);
  for (const Sample sample : samples) cutter.add(sample, estimate);
  ShardCutter extraCutter(plan, options, {}, true);
  for (const SourceFile* const& file : extras) extraCutter.add({&file, 1}, estimate);
  return plan;
}

}  // namespace trainfs::tfs::pack
