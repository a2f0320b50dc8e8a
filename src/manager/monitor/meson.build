manager_monitor_sources = files('alert_channel.cc', 'alert_policy.cc', 'health_metrics.cc', 'monitor.cc', 'status_page.cc',
  'watched_state.cc', 'web_access.cc', 'web_server.cc')
