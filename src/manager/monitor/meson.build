manager_monitor_sources = files('alert.cc', 'alert_bodies.cc', 'alert_channel.cc', 'alert_delivery.cc', 'alert_filter.cc',
  'alert_policy.cc', 'alert_receiver.cc', 'alert_sender.cc', 'health_metrics.cc', 'monitor.cc', 'status_page.cc',
  'watched_state.cc', 'web_access.cc', 'web_server.cc')
