client_activity_sources = files('activity_meter.cc', 'caller.cc', 'callers.cc', 'job_lookup.cc', 'limiter.cc',
  'loss_reporter.cc', 'reread_sampler.cc')
