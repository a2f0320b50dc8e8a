client_core_sources += files('async_dirops.cc', 'batch_queue.cc', 'recorded_change.cc')
