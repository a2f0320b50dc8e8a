test('striping',
  executable('test_striping', 'test_directory_stripes.cc', 'test_layout.cc', 'test_layout_record.cc', 'test_layout_text.cc',
    'test_placement.cc', 'test_pools.cc', 'test_released.cc', 'test_properties.cc', 'test_copies.cc',
    include_directories: include_directories('../..'),
    dependencies: [striping, catch2, dependencies['spdlog']], override_options: test_options),
  suite: ['unit', 'memory'])
