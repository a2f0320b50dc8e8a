striping_lib = static_library('striping', 'directory_stripes.cc', 'layout.cc', 'layout_record.cc', 'layout_text.cc', 'placement.cc', 'pools.cc', 'seek.cc',
  'code_rule.cc', 'copies.cc', 'encoding.cc', 'chain_placement.cc', 'space_ledger.cc',
  include_directories: includes, dependencies: dependencies['libxxhash'])
striping = declare_dependency(link_with: striping_lib, include_directories: includes)
