client_core_sources += files('handover.cc', 'takeover.cc')
