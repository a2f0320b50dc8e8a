#include "pack/row_reader.h"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <zlib.h>
#include <zstd.h>

#include <algorithm>
#include <utility>

#include "trainfs/base/values.h"

namespace trainfs::tfs::pack {

// Decompresses any number of gzip members or Zstandard frames, and verifies their checksums.
class StreamDecoder {
 public:
  StreamDecoder() = default;
  StreamDecoder(const StreamDecoder&) = delete;
  StreamDecoder& operator=(const StreamDecoder&) = delete;
  virtual ~StreamDecoder() = default;

  // Removes what it has used from `input`, and returns how much of `output` it has filled. Throws
  // Failure with the reason.
  virtual size_t decode(std::string_view& input, std::string& output) = 0;
  // The input so far ends with a whole member or frame, and all output has been returned.
  bool isComplete() const { return isComplete_; }

 protected:
  void setComplete(bool isComplete) { isComplete_ = isComplete; }

 private:
  bool isComplete_ = false;
};

namespace {

constexpr size_t kDecodedPieceBytes = 256 << 10;

class GzipStreamDecoder final : public StreamDecoder {
 public:
  GzipStreamDecoder() {
    constexpr int kGzipHeader = 16;
    if (inflateInit2(&stream_, MAX_WBITS + kGzipHeader) != Z_OK) throw std::bad_alloc();
  }
  ~GzipStreamDecoder() override { inflateEnd(&stream_); }

  size_t decode(std::string_view& input, std::string& output) override {
    if (isComplete()) inflateReset(&stream_);
    stream_.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(input.data()));
    stream_.avail_in = input.size();
    stream_.next_out = reinterpret_cast<Bytef*>(output.data());
    stream_.avail_out = output.size();
    const int result = inflate(&stream_, Z_NO_FLUSH);
    if (result == Z_MEM_ERROR) throw std::bad_alloc();
    if (result != Z_OK && result != Z_STREAM_END && result != Z_BUF_ERROR)
      throw Failure(EBADMSG, stream_.msg != nullptr ? stream_.msg : zError(result));
    setComplete(result == Z_STREAM_END);
    input.remove_prefix(input.size() - stream_.avail_in);
    return output.size() - stream_.avail_out;
  }

 private:
  z_stream stream_{};
};

class ZstdStreamDecoder final : public StreamDecoder {
 public:
  ZstdStreamDecoder() {
    if (!context_) throw std::bad_alloc();
    // Some corpora are compressed with --long=31. A frame takes only the memory that it declares.
    ZSTD_DCtx_setParameter(context_.get(), ZSTD_d_windowLogMax, 31);
  }

  size_t decode(std::string_view& input, std::string& output) override {
    ZSTD_inBuffer from{input.data(), input.size(), 0};
    ZSTD_outBuffer to{output.data(), output.size(), 0};
    const size_t result = ZSTD_decompressStream(context_.get(), &to, &from);
    if (ZSTD_isError(result) != 0) throw Failure(EBADMSG, ZSTD_getErrorName(result));
    setComplete(result == 0);
    input.remove_prefix(from.pos);
    return to.pos;
  }

 private:
  const std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> context_{ZSTD_createDCtx(),
                                                                      ZSTD_freeDCtx};
};

std::string_view withoutStreamSuffix(std::string_view name) {
  const std::string last = lowerCase(name.substr(std::min(name.rfind('.'), name.size())));
  if (last == ".gz" || last == ".zst" || last == ".zstd") name.remove_suffix(last.size());
  return name;
}

std::unique_ptr<StreamDecoder> streamDecoderFor(std::string_view name) {
  const std::string suffix = lowerCase(name.substr(withoutStreamSuffix(name).size()));
  if (suffix.empty()) return nullptr;
  if (suffix == ".gz") return std::make_unique<GzipStreamDecoder>();
  return std::make_unique<ZstdStreamDecoder>();
}

}  // namespace

std::string_view jsonlName(const SourceFile& file, const std::vector<std::string>& moreSuffixes) {
  if (file.name[file.name.rfind('/') + 1] == '.') return {};  // such as macOS's ._a.jsonl
  const std::string_view name = withoutStreamSuffix(file.name);
  const std::string plain = lowerCase(name), whole = lowerCase(file.name);
  const auto has = [&](std::string_view suffix) {
    return plain.ends_with(suffix) || whole.ends_with(suffix);
  };
  const bool isJsonl = has(".jsonl") || has(".ndjson") || std::ranges::any_of(moreSuffixes, has) ||
                       (has(".json") && (file.isSelected || plain != whole));
  return isJsonl ? name : std::string_view();
}

bool beginsWithRows(const std::string& source, const SourceFile& file) {
  try {
    RowReader reader(source, file);
    for (int count = 0; count < 2; ++count)
      if (const auto row = reader.next(); !row || !isJsonRow(row->text)) return false;
    return true;
  } catch (const Failure&) {
    return false;
  }
}

std::string rowKey(std::string_view jsonlName, uint64_t row) {
  return fmt::format("{}/{:09}", jsonlName, row);
}

RowReader::RowReader(const std::string& source, const SourceFile& listed)
    : listed_(listed),
      file_(source + "/" + listed.path(), O_RDONLY),
      decoder_(streamDecoderFor(listed.path())),
      decoded_(decoder_ ? kDecodedPieceBytes : 0, '\0') {
  checkUnchanged();
}

RowReader::~RowReader() = default;

std::optional<JsonlRow> RowReader::next() {
  while (true) {
    try {
      const auto row = splitter_.next();
      if (row) isSingleArray_ = ++rows_ == 1 && row->text.starts_with('[');
      if (row || hasEnded_) return row;
    } catch (const Failure& failure) {
      fail(failure.code, failure.what());
    }
    const std::string_view text = readText();
    splitter_.add(text);
    if (!text.empty()) continue;
    checkUnchanged();
    splitter_.finish();
    hasEnded_ = true;
  }
}

void RowReader::check(const JsonlRow& row) const {
  if (isJsonRow(row.text)) return;
  const char* cause = jsonlFaultCause(row.text, rows_ == 1);
  fail(EBADMSG, fmt::format("line {} is not one JSON value in UTF-8; {}", row.line,
                            cause != nullptr ? cause : "correct or remove it"));
}

std::string RowReader::warning() const {
  try {
    return isSingleArray_ ? file_.path() + ": " + judgeSingleArray(listed_.name) : "";
  } catch (const Failure& failure) {
    fail(failure.code, failure.what());
  }
}

std::string_view RowReader::readText() {
  while (true) {
    if (input_.empty() && readBytes_ < listed_.sizeBytes) {
      stored_ =
          file_.read(readBytes_, std::min<uint64_t>(kPieceBytes, listed_.sizeBytes - readBytes_));
      readBytes_ += stored_.size();
      input_ = stored_;
    }
    if (!decoder_) return std::exchange(input_, {});
    const bool isAtEnd = input_.empty();
    if (isAtEnd && decoder_->isComplete()) return {};
    try {
      if (const size_t bytes = decoder_->decode(input_, decoded_)) return {decoded_.data(), bytes};
    } catch (const Failure& failure) {
      fail(failure.code, fmt::format("cannot decompress it: {}; copy it again", failure.what()));
    }
    if (isAtEnd && !decoder_->isComplete()) fail(EBADMSG, "it is truncated; copy it again");
  }
}

void RowReader::checkUnchanged() const {
  struct stat status{};
  if (fstat(file_.descriptor(), &status) != 0) failOn(file_.path());
  if (static_cast<uint64_t>(status.st_size) != listed_.sizeBytes ||
      nanosecondsOf(status.st_mtim) != listed_.mtimeNanoseconds)
    fail(EAGAIN, "it has changed since the command began; run it again");
}

void RowReader::fail(int code, const std::string& why) const {
  throw Failure(code, file_.path() + ": " + why);
}

}  // namespace trainfs::tfs::pack
