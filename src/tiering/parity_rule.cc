#include "tiering/parity_rule.h"

#include <algorithm>
#include <cmath>
#include <cstddef>

#include "tiering/rule_match.h"
#include "trainfs/base/values.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::tiering {

std::optional<ParityCode> parseCodeChoice(std::string_view text) {
  std::string word = lowerCase(text);
  std::erase(word, ' ');
  if (word == "none" || word == "off") return ParityCode{};
  if (word.starts_with("ec") || word.starts_with("rs"))
    word.erase(0, word.find_first_not_of("-_:", 2));
  if (const size_t between = word.find_first_of(":,-_p"); between != std::string::npos)
    word[between] = '+';
  const auto code = parseCode(word);
  return code && isOffered(*code) ? code : std::nullopt;
}

ParityCode codeByRule(const Rules& rules, std::string_view path, uint64_t sizeBytes) {
  const size_t nameAt = path.rfind('/') + 1;  // 0 without a slash
  const DirectoryRules directory(rules, std::string(path.substr(0, nameAt)));
  const Rule* rule = ruleForSize(directory.matching(path.substr(nameAt)), sizeBytes);
  return rule == nullptr ? ParityCode{} : rule->parity;
}

std::string poolOfData(const Layout& layout) {
  std::string pool;
  for (const Component& component : layout.components)
    if (component.instantiated()) pool = component.pool;
  return pool;
}

// The data of a sparse file is taken to be spread evenly.
int64_t bytesSavedBy(ParityCode code, const Layout& layout, uint64_t sizeBytes,
                     uint64_t usedBytes) {
  double covered = 0;
  double withCopies = 0;
  for (const Component& each : layout.isEncoded() ? layout.former : layout.components) {
    if (each.isOnMdt() || each.startBytes >= sizeBytes) continue;
    const uint32_t formerCopies = layout.isEncoded() ? each.copies : 0U;
    const uint32_t copies = each.instantiated() ? copiesOf(each.chains.front()) : formerCopies;
    if (copies == 0) continue;
    const auto bytes = static_cast<double>(std::min(each.endBytes, sizeBytes) - each.startBytes);
    covered += bytes;
    withCopies += bytes * copies;
  }
  if (covered == 0 || !code.isValid()) return 0;
  const double withParity = static_cast<double>(code.fragments()) / code.data;
  return std::llround(std::min(covered, static_cast<double>(usedBytes)) *
                      ((withCopies / covered) - withParity));
}

}  // namespace trainfs::tiering
