#include "client/oss/parity/encoded_objects.h"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/task.h"
#include "client/oss/data_request.h"
#include "client/oss/parity/fragment_queries.h"

namespace trainfs::client {

namespace {

// Objects that one call queries at a time. Each needs about 100 KiB.
constexpr size_t kQueriesPerCallMax = 16;

bool isValidEncoded(const ObjectRef& object) {
  return codeOf(object.chain).isValid();
}
// No encoding makes an empty object. An extent without a length of its object would read as zeros.
template <typename Piece>
bool isValidEncoded(const Piece& piece) {
  const ObjectExtent& extent = piece.extent;
  return codeOf(extent.chain).isValid() && extent.encodedBytes != 0 &&
         extent.encodedBytes <= kFileBytesMax && extent.objectOffsetBytes <= kFileBytesMax &&
         extent.lengthBytes <= kFileBytesMax - extent.objectOffsetBytes;
}

ObjectExtent extentToQuery(const SearchPiece& piece) {
  return piece.extent;
}
ObjectExtent extentToQuery(const ObjectRef& object) {
  return {.object = object.object, .chain = object.chain};
}

template <typename Value>
struct EncodedAnswers {
  std::vector<Value> values;                           // by piece
  std::vector<std::pair<size_t, ObjectExtent>> whole;  // with the number of its piece
  std::atomic<size_t> next{0};                         // in `whole`
};

template <typename Value, typename Query>
Task<> queryEncoded(FragmentSource* source, EncodedCallPtr call,
                    std::shared_ptr<EncodedAnswers<Value>> answers, Query query) {
  int error = 0;
  for (size_t i = answers->next++; error == 0 && i < answers->whole.size(); i = answers->next++) {
    FragmentQueries queries(*source, *call, answers->whole[i].second);
    Result<Value> value = co_await query(queries);
    error = value.errnoOrZero();
    if (value) answers->values[answers->whole[i].first] = std::move(*value);
  }
  call->finishPart(error);
}

}  // namespace

EncodedObjects::EncodedObjects(FragmentSource& source, const DataClientOptions& options)
    : source_(source),
      softTimeout_(options.soft ? std::optional(options.softTimeout) : std::nullopt),
      degraded_(source, options.statistics) {}

EncodedCallPtr EncodedObjects::newCall(DataClient::Completion done, Unwanted unwanted) const {
  using Clock = EncodedCall::Clock;
  const Clock::time_point deadline =
      softTimeout_ ? Clock::now() + *softTimeout_ : Clock::time_point::max();
  return std::make_shared<EncodedCall>(std::move(done), std::move(unwanted), deadline);
}

// ---- Reads ----

void EncodedObjects::read(std::vector<ReadPiece> pieces, DataClient::Completion done,
                          Unwanted unwanted) {
  const EncodedCallPtr call = newCall(std::move(done), std::move(unwanted));
  int error = 0;
  uint64_t units = 0;
  for (const ReadPiece& piece : pieces) {
    if (!isWhole(piece)) continue;
    units += piece.data.size() / kParityUnitBytes;
    if (units > kExtentsPerOperation) error = EFBIG;
    if (!isValidEncoded(piece) || piece.extent.lengthBytes != piece.data.size()) error = EINVAL;
  }
  call->fail(error);
  if (error != 0) return EncodedCall::endStart(call, source_);

  std::vector<UnitPiece> direct;
  for (const ReadPiece& piece : pieces)
    if (isWhole(piece)) cutIntoUnits(call, piece, direct);
  // One request for each fragment, so that an error names its fragment.
  const auto fragment = [](const UnitPiece& unit) {
    return fragmentId(unit.extent.object, unit.place().fragment);
  };
  std::ranges::sort(direct, {}, [&](const UnitPiece& unit) {
    return std::pair(fragment(unit), unit.extent.objectOffsetBytes);
  });
  for (auto first = direct.begin(); first != direct.end();) {
    const auto end = std::find_if(first, direct.end(), [&](const UnitPiece& unit) {
      return fragment(unit) != fragment(*first);
    });
    readDirectly(call, {first, end});
    first = end;
  }

  std::erase_if(pieces, [](const ReadPiece& piece) { return isWhole(piece); });
  if (!pieces.empty()) {
    call->addPart();
    source_.sendRead(
        pieces, {}, [call](Status status) { call->finishPart(status.errnoOrZero()); },
        call->unwanted());
  }
  EncodedCall::endStart(call, source_);
}

// Starts the degraded reads. While a data fragment needs decoding, a sequential read of the others
// goes through the cache too: the decoding needs the same blocks.
void EncodedObjects::cutIntoUnits(const EncodedCallPtr& call, const ReadPiece& piece,
                                  std::vector<UnitPiece>& direct) {
  const ObjectExtent& extent = piece.extent;
  const GroupState state = source_.groupState({.object = extent.object, .chain = extent.chain});
  const bool isDegraded =
      std::ranges::max(std::span(state).first(codeOf(extent.chain).data)) != FragmentState::kReady;
  const bool shares =
      piece.data.size() >= kBlockBytes && (isDegraded || degraded_.isDamaged(extent.object));
  std::span<std::byte> rest = piece.data;
  for (uint64_t offset = extent.objectOffsetBytes; !rest.empty() && offset < extent.encodedBytes;) {
    const auto bytes =
        std::min<uint64_t>({rest.size(), kParityUnitBytes - (offset % kParityUnitBytes),
                            extent.encodedBytes - offset});
    UnitPiece unit{.extent = extent, .data = rest.first(bytes)};
    unit.extent.objectOffsetBytes = offset;
    unit.extent.lengthBytes = bytes;
    if (shares || state.at(unit.place().fragment) != FragmentState::kReady)
      degraded_.read(call, unit, 0);
    else
      direct.push_back(unit);
    rest = rest.subspan(bytes);
    offset += bytes;
  }
  std::ranges::fill(rest, std::byte{0});
}

// The source is through with the memory when it completes, so a degraded read can take it over.
void EncodedObjects::readDirectly(const EncodedCallPtr& call, std::vector<UnitPiece> units) {
  std::vector<ReadPiece> pieces;
  pieces.reserve(units.size());
  for (const UnitPiece& unit : units) {
    const auto place = unit.place();
    pieces.push_back({.extent = {.object = fragmentId(unit.extent.object, place.fragment),
                                 .chain = unit.extent.chain,
                                 .objectOffsetBytes = place.offsetBytes,
                                 .lengthBytes = unit.data.size()},
                      .data = unit.data,
                      .mustExist = true});
  }
  auto done = [this, call, units = std::move(units)](Status status) {
    const int error = status.errnoOrZero();
    if (!isFragmentError(error)) return call->finishPart(error);
    for (const UnitPiece& unit : units) degraded_.read(call, unit, error);
    call->finishPart(0);
  };
  call->addPart();
  source_.sendRead(pieces, 0, std::move(done), call->unwanted());
}

// ---- Queries ----

// `query` gives the Task for a whole object. `pass` sends all other pieces.
template <typename Value, typename Piece, typename Query, typename Pass>
void EncodedObjects::answerEach(std::vector<Piece> pieces,
                                std::function<void(Result<std::vector<Value>>)> done,
                                Unwanted unwanted, Query query, Pass pass) {
  using Values = Result<std::vector<Value>>;
  const auto answers = std::make_shared<EncodedAnswers<Value>>();
  answers->values.resize(pieces.size());
  const EncodedCallPtr call = newCall(
      [answers, done = std::move(done)](Status status) {
        done(status ? Values(std::move(answers->values)) : Values(status.error()));
      },
      std::move(unwanted));
  std::vector<Piece> others;
  std::vector<size_t> numbers;
  for (size_t i = 0; i < pieces.size(); ++i) {
    if (!isWhole(pieces[i])) {
      others.push_back(pieces[i]);
      numbers.push_back(i);
    } else if (isValidEncoded(pieces[i])) {
      answers->whole.emplace_back(i, extentToQuery(pieces[i]));
    } else {
      call->fail(EINVAL);
    }
  }
  if (!others.empty()) {
    call->addPart();
    pass(others, [call, answers, numbers = std::move(numbers)](Values values) {
      for (size_t i = 0; values && i < numbers.size(); ++i)
        answers->values[numbers[i]] = std::move(values->at(i));
      call->finishPart(values.errnoOrZero());
    });
  }
  for (size_t i = 0; i < std::min(answers->whole.size(), kQueriesPerCallMax); ++i) {
    call->addPart();
    spawn(queryEncoded<Value>(&source_, call, answers, query));
  }
  EncodedCall::endStart(call, source_);
}

void EncodedObjects::checksums(std::vector<SearchPiece> pieces, DataClient::ChecksumCompletion done,
                               Unwanted unwanted) {
  uint64_t bytesLeft = uint64_t{kExtentsPerOperation} * kChecksumFrameBytes;
  for (const SearchPiece& piece : pieces) {
    const bool isAligned = piece.extent.objectOffsetBytes % kBlockBytes == 0;
    if (!isAligned || piece.extent.lengthBytes > bytesLeft) {
      const Errno error(isAligned ? EFBIG : EINVAL);
      return source_.after({}, [done = std::move(done), error](Status) { done(error); }, {});
    }
    bytesLeft -= piece.extent.lengthBytes;
  }
  answerEach<std::vector<uint64_t>>(
      std::move(pieces), std::move(done), unwanted,
      [](FragmentQueries& queries) { return queries.checksums(); },
      [&](const std::vector<SearchPiece>& others, DataClient::ChecksumCompletion passed) {
        source_.sendChecksums(others, {}, std::move(passed), unwanted);
      });
}

void EncodedObjects::seek(std::vector<SearchPiece> pieces, Sought sought,
                          DataClient::SeekCompletion done) {
  answerEach<uint64_t>(
      std::move(pieces), std::move(done), {},
      [sought](FragmentQueries& queries) { return queries.seek(sought); },
      [&](const std::vector<SearchPiece>& others, DataClient::SeekCompletion passed) {
        source_.sendSeek(others, sought, {}, std::move(passed));
      });
}

void EncodedObjects::stat(std::vector<ObjectRef> objects, bool evicts,
                          DataClient::StatCompletion done) {
  answerEach<ObjectFigures>(
      std::move(objects), std::move(done), {},
      [evicts](FragmentQueries& queries) { return queries.stat(evicts); },
      [&](const std::vector<ObjectRef>& others, DataClient::StatCompletion passed) {
        source_.sendStat(others, evicts, {}, std::move(passed));
      });
}

}  // namespace trainfs::client
