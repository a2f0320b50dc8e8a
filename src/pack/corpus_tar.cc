// The samples of a tar file in the ustar, GNU or PAX format. The offsets are those of tar(5).
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>
#include <optional>
#include <set>
#include <unordered_set>

#include "pack/corpus_scan.h"
#include "pack/plan.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs::pack {
namespace {

constexpr uint64_t kTarExtensionBytesMax = 1 << 20;

std::string_view tarText(std::string_view field) {
  return field.substr(0, field.find('\0'));
}

std::optional<uint64_t> tarDigits(std::string_view text, int base) {
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return number;
}

// Octal, or base 256.
std::optional<uint64_t> tarNumber(std::string_view field) {
  if (field[0] == '\x80') {
    uint64_t number = 0;
    for (const unsigned char byte : field.substr(1)) {
      if (number >> 56 != 0) return std::nullopt;
      number = (number << 8) | byte;
    }
    return number;
  }
  field = tarText(field);
  const size_t begin = field.find_first_not_of(' ');
  if (begin == std::string_view::npos) return 0;
  return tarDigits(field.substr(begin, field.find_last_not_of(' ') + 1 - begin), 8);
}

bool hasTarChecksum(std::string_view block) {
  uint64_t checksum = 0;
  for (size_t i = 0; i < block.size(); ++i)
    checksum += i >= 148 && i < 156 ? ' ' : static_cast<uint8_t>(block[i]);
  return tarNumber(block.substr(148, 8)) == checksum;
}

std::string tarName(std::string_view block) {
  const std::string name(tarText(block.substr(0, kTarNameBytes)));
  const bool hasPrefix = tarText(block.substr(257, 6)) == "ustar" && block[345] != '\0';
  return hasPrefix ? std::string(tarText(block.substr(345, 155))) + "/" + name : name;
}

class TarScan {
 public:
  explicit TarScan(const CorpusInput& input) : input_(input) {}

  ScannedCorpus run(const PieceSink& body) {
    bool hasEnd = false;
    // It reads past an end marker, so that concatenated archives lose no samples.
    while (offsetBytes_ + kTarBlockBytes <= input_.sizeBytes) {
      const std::string block(input_.read(offsetBytes_, kTarBlockBytes));
      hasEnd = block.find_first_not_of('\0') == std::string::npos;
      offsetBytes_ += kTarBlockBytes + (hasEnd ? 0 : paddedSize(takeEntry(block)));
    }
    if (!hasEnd || offsetBytes_ != input_.sizeBytes)
      refuse("the end marker is missing, so the file is truncated or not a tar file");
    endSample();
    body(table_.body());
    ScannedCorpus result{.samples = table_.samples()};
    if (skipped_ != 0) {
      result.warnings.push_back(fmt::format(
          "{} members, such as '{}', are in no sample: they are not regular files named KEY.TYPE",
          skipped_, firstSkipped_));
    }
    if (!repeatedKey_.empty()) {
      result.warnings.push_back("the files of '" + repeatedKey_ +
                                "' are not adjacent, so they are several samples; see tar "
                                "--sort=name");
    }
    if (merged_ != 0) {
      result.warnings.push_back(fmt::format(
          "{} samples, such as '{}', have several files with one extension, since a key ends at "
          "the first dot of a name; if they are different samples, extract the files and use tfs "
          "pack --key-end last-dot",
          merged_, firstMerged_));
    }
    return result;
  }

 private:
  [[noreturn]] void refuse(std::string_view why) const {
    throw Failure(EBADMSG, fmt::format("at byte {}: {}", offsetBytes_, why));
  }

  // Returns the size of the data after the header.
  uint64_t takeEntry(std::string_view block) {
    auto size = tarNumber(block.substr(124, 12));
    if (!size || !hasTarChecksum(block))
      refuse("invalid tar header; the file is corrupt, compressed or not a tar file");
    const char kind = block[156];
    const bool isExtension = std::string_view("LKxXg").find(kind) != std::string_view::npos;
    if (!isExtension && nextSize_) size = nextSize_;
    if (kind >= '1' && kind <= '6') size = 0;  // links, devices and directories have no data
    const uint64_t dataOffset = offsetBytes_ + kTarBlockBytes;
    if (*size > input_.sizeBytes - dataOffset) refuse("the file ends inside this member");
    if (isExtension) {
      if (*size > kTarExtensionBytesMax) refuse("the extended header is larger than 1 MiB");
      if (kind == 'L') nextName_ = tarText(input_.read(dataOffset, *size));
      if (kind == 'x' || kind == 'X') takePaxRecords(input_.read(dataOffset, *size));
      return *size;
    }
    if (kind == 'S' || kind == 'M') refuse("sparse and multi-volume members are not supported");
    const std::string name = nextName_.value_or(tarName(block));
    nextName_.reset();
    nextSize_.reset();
    if (kind == '5' || name.ends_with('/')) return *size;
    const SampleName split = splitName(name);
    if ((kind == '0' || kind == '\0' || kind == '7') && !split.type.empty())
      addMember(split, dataOffset, *size);
    else if (skipped_++ == 0)
      firstSkipped_ = name;
    return *size;
  }

  // Each is "LENGTH KEY=VALUE\n".
  void takePaxRecords(std::string_view records) {
    while (!records.empty() && records[0] != '\0') {
      const size_t space = records.find(' '), equals = records.find('=');
      const uint64_t length = tarDigits(records.substr(0, space), 10).value_or(0);
      if (length > records.size() || space >= equals || equals >= length ||
          records[length - 1] != '\n')
        refuse("invalid PAX header");
      const auto key = records.substr(space + 1, equals - space - 1);
      const auto value = records.substr(equals + 1, length - equals - 2);
      if (key.starts_with("GNU.sparse.")) refuse("sparse members are not supported");
      if (key == "path") nextName_ = value;
      if (key == "size") {
        nextSize_ = tarDigits(value, 10);
        if (!nextSize_) refuse("invalid size in a PAX header");
      }
      records.remove_prefix(length);
    }
  }

  void addMember(const SampleName& name, uint64_t dataOffset, uint64_t size) {
    if (!sample_.empty() && sample_[0].key != name.key) endSample();
    Member member{.key = std::string(name.key),
                  .type = std::string(name.type),
                  .offsetBytes = dataOffset,
                  .storedBytes = size};
    if (!types_.insert(lowerCase(name.type)).second)
      refuse("'" + member.name() + "' occurs twice in its sample");
    if (sample_.size() == UINT16_MAX) refuse("the sample has more than 65535 files");
    uint32_t crc = 0;
    for (uint64_t done = 0; done < size; done += kPieceBytes) {
      const size_t length = std::min<uint64_t>(kPieceBytes, size - done);
      crc = indexCrc32(input_.read(dataOffset + done, length), crc);
    }
    member.checksum = crc;
    sample_.push_back(std::move(member));
  }

  bool repeatsExtension() const {
    std::set<std::string_view> extensions;
    for (const std::string_view type : types_) extensions.insert(type.substr(type.rfind('.') + 1));
    return extensions.size() < types_.size();
  }

  void endSample() {
    if (sample_.empty()) return;
    table_.add(sample_);
    const bool isNew = keyHashes_.insert(std::hash<std::string>()(sample_[0].key)).second;
    if (!isNew && repeatedKey_.empty()) repeatedKey_ = sample_[0].key;
    if (repeatsExtension() && merged_++ == 0) firstMerged_ = sample_[0].key;
    sample_.clear();
    types_.clear();
  }

  const CorpusInput& input_;
  uint64_t offsetBytes_ = 0;  // of the current header
  // What extended headers have said about the next member.
  std::optional<std::string> nextName_;
  std::optional<uint64_t> nextSize_;
  std::vector<Member> sample_;
  std::set<std::string> types_;  // of `sample_`
  MemberTable table_;
  std::unordered_set<size_t> keyHashes_;
  uint64_t skipped_ = 0, merged_ = 0;
  std::string firstSkipped_, firstMerged_, repeatedKey_;
};

}  // namespace

ScannedCorpus scanTar(const CorpusInput& input, const PieceSink& body) {
  return TarScan(input).run(body);
}

}  // namespace trainfs::tfs::pack
