#include <catch2/catch_test_macros.hpp>

#include "backup_formats/policy.h"
#include "backup_formats/status.h"

namespace trainfs::policy_test {

using namespace trainfs::backup;

const std::string kLeastPolicy =
    "source = '/mnt/'\n[destination.nas]\npath = '/nas'\n[destination.cloud]\nurl = 's3://b/p'\n";

std::string classOf(const Policy& policy, const std::string& path) {
  const auto* found = policy.classOf(path);
  return found == nullptr ? "excluded" : found->name;
}

TEST_CASE("the default classes need only a source and destinations") {
  const auto [policy, error] = parsePolicy(kLeastPolicy);
  REQUIRE(error.empty());
  CHECK(policy.source == "/mnt");
  CHECK(policy.findClass("critical")->destinations == std::vector<std::string>{"nas", "cloud"});
  CHECK(policy.findClass("important")->destinations == std::vector<std::string>{"nas"});
  CHECK(policy.checkpoint.destinations.size() == 2);
  CHECK(classOf(policy, "runs/7/checkpoints/a/b") == "critical");
  CHECK(classOf(policy, "datasets/model.pt") == "critical");
  CHECK(classOf(policy, "datasets/a.jpg") == "important");
  CHECK(classOf(policy, "mydatasets/a.jpg") == "normal");
}

TEST_CASE("the default classes know the files of the usual training frameworks") {
  const auto policy = parsePolicy(kLeastPolicy).policy;
  for (const char* path :
       {"out/pytorch_model-00001-of-00002.bin", "out/model.safetensors.index.json",
        "out/adapter_config.json", "out/tokenizer.model", "out/training_args.bin",
        "out/global_step10/bf16_zero_pp_rank_0_mp_rank_00_optim_states.pt", "out/latest",
        "out/step-5/__0_0.distcp", "out/step-5/.metadata", "lightning_logs/version_0/hparams.yaml",
        "lightning_logs/version_0/checkpoints/epoch=1.ckpt"}) {
    INFO(path);
    CHECK(classOf(policy, path) == "critical");
  }
  CHECK(classOf(policy, "lightning_logs/version_0/metrics.csv") == "important");
  CHECK(classOf(policy, "corpus/train.bin") == "normal");
}

TEST_CASE("deltas are off unless the policy asks for them") {
  CHECK(parsePolicy(kLeastPolicy).policy.deltas == 0);
  CHECK(parsePolicy("deltas = true\n" + kLeastPolicy).policy.deltas == 23);
  CHECK(parsePolicy("deltas = 5\n" + kLeastPolicy).policy.deltas == 5);
  for (const std::string wrong :
       {"deltas = -1\n", "deltas = 1001\n", "deltas = 'no'\n", "deltas = 1.5\n"})
    CHECK(parsePolicy(wrong + kLeastPolicy).error.starts_with("line 1: "));
}

TEST_CASE("a policy's own classes match first, by a name or by a path from the source") {
  const auto [policy, error] = parsePolicy(
      "exclude = '**/tmp/**'\n" + kLeastPolicy +
      "[class.raw]\npatterns = ['datasets/*/raw/', '/top']\nevery = 'daily'\nKEEP = '2 weeks'\n");
  REQUIRE(error.empty());
  CHECK(policy.findClass("raw")->keepSeconds == 14 * 86400);
  CHECK(classOf(policy, "datasets/a/raw/x.pt") == "raw");
  CHECK(classOf(policy, "b/datasets/a/raw/x") == "important");
  CHECK(classOf(policy, "top/x") == "raw");
  CHECK(classOf(policy, "a/top") == "normal");
  CHECK(classOf(policy, "models/tmp/x") == "excluded");
}

TEST_CASE("a wrong policy is refused with its line") {
  for (const char* wrong :
       {"rate = 5", "rate = '5Mb'", "path = '/both'", "pasword-file = '/p'", "password-file = 'p'",
        "[class.own]", "[class.'a.b']", "[destination.third]", "= 1"}) {
    INFO(wrong);
    CHECK(parsePolicy(kLeastPolicy + wrong).error.starts_with("line 6: "));
  }
  for (const char* wrong : {"every = 24", "keep = '0d'", "to = 'tape'", "patterns = ['a/**/b']",
                            "patterns = ['../a']", "to = ['nas', 'nas']"}) {
    INFO(wrong);
    CHECK(parsePolicy(kLeastPolicy + "[class.critical]\n" + wrong).error.starts_with("line 7: "));
  }
  CHECK_FALSE(parsePolicy("").error.empty());
}

TEST_CASE("the status of a backup is stored in parameters") {
  trainfs::ClusterConfig config;
  for (const auto& [name, value] : parametersOf({"critical", "nas", 1, 0, 3})) {
    CHECK(checkStatusParameter(config, name).empty());
    if (value) config.parameters.push_back({name, *value});
  }
  const auto jobs = statusIn(config);
  REQUIRE(jobs.size() == 1);
  CHECK((jobs[0].destination == "nas" && jobs[0].good == 1 && jobs[0].overdue == 3));
  CHECK_FALSE(checkStatusParameter(config, "backup.critical.good").empty());
}

}  // namespace trainfs::policy_test
