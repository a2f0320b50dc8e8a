tiering_lib = static_library('tiering',
  'heat.cc', 'parity_rule.cc', 'policy.cc', 'rule_file.cc', 'rule_match.cc', 'rule_text.cc', 'rules.cc', 'tier_wire.cc',
  include_directories: includes, dependencies: [striping, base, rpc, dependencies['tomlplusplus']])
tiering = declare_dependency(link_with: tiering_lib, dependencies: [striping, base])
