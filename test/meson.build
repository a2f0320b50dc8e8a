# Most tests take longer to compile than to run; `busy` ones do not.
# The sources of a program form one unity file, in list order. So each test file has a namespace of its own, such as
# trainfs::escape_test, and a helper source with an anonymous namespace comes last.
test_options = ['optimization=0']
busy_test_options = ['optimization=1']
separate_test_options = test_options + ['unity=off']
# They share a build with the fuzzers, for which only the libraries need to count where they have been.
catch2 = declare_dependency(dependencies: dependencies['catch2-with-main'],
  link_args: cxx.get_supported_link_arguments('-fuse-ld=lld'), # several times faster
  # With that macro, an unexpected exception in CHECK ends its test case, and the tests compile faster.
  compile_args: ['-DCATCH_CONFIG_FAST_COMPILE'] + (get_option('fuzzers') ? ['-fno-sanitize=fuzzer-no-link'] : []))
subdir('unit')
subdir('sim')
subdir('chain_sim')
subdir('client_sim')
subdir('bench')
subdir('load')
subdir('probe')
subdir('long')
stepped_clock = shared_library('stepped_clock', 'lib/preload/stepped_clock.cc')
alias_target('plain_tests', micro, sim, chain_sim, client_sim, stepped_clock, trainfs_load, trainfs_probe, fill_mdt) # what tools/test runs as it is, not under sanitizers
if get_option('fuzzers')
  subdir('fuzz')
endif
