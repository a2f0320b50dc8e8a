parity_lib = static_library('parity', 'coder.cc', 'block_recovery.cc',
  include_directories: includes, dependencies: [base, dependencies['libisal']])
parity = declare_dependency(link_with: parity_lib, dependencies: [base, dependencies['libisal']])
