activity_lib = static_library('activity', 'limit_rules.cc', 'loss_notices.cc', 'records.cc', 'usage.cc', 'wire.cc',
  include_directories: includes, dependencies: [base, rpc])
activity = declare_dependency(link_with: activity_lib, dependencies: [base, rpc])
