client_core_sources += files('async_dirops.cc', 'batch_queue.cc', 'hold_request.cc',
  'recorded_change.cc')
