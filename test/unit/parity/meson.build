test('parity',
  executable('test_parity', 'coder_test.cc', 'formats_test.cc', include_directories: include_directories('../..'),
    dependencies: [parity, striping, catch2], override_options: test_options),
  suite: ['unit', 'memory'])
