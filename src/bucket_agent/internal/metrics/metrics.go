// Package metrics has the agent's Prometheus metrics. trainfs-bucket-agent(8) describes them.
package metrics

import (
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

const prefix = "trainfs_bucket_agent_"

// The results of Downloads.
const (
	Verified     = "verified"
	Unverifiable = "unverifiable"
	Corrupt      = "corrupt"
)

var (
	connected = gauge("connected", "1 if the last request for tasks to MDT0000 succeeded.").WithLabelValues()
	Problem   = gauge("problem", "1 if the bucket was unreachable, throttled or refused the last request.", "bucket")
	InFlight  = gauge("requests_in_flight", "Requests to the bucket that have not ended.", "bucket")
	Running   = gauge("tasks_running", "Tasks that the agent has taken and not ended.", "bucket")

	Requests   = counter("requests_total", "Requests to the bucket.", "bucket", "kind")
	Failures   = counter("request_failures_total", "Requests that failed after the SDK's retries.", "bucket", "reason")
	Downloaded = counter("downloaded_bytes_total", "Bytes that were read from objects.", "bucket")
	Downloads  = counter("downloads_total", "Complete downloads, by the result of the checksum verification.", "bucket", "result")
	Uploaded   = counter("uploaded_bytes_total", "Bytes that exports have sent.", "bucket")
	Released   = counter("released_bytes_total", "The sizes of the files that were released.", "bucket")
	Tasks      = counter("tasks_total", "Tasks that have ended.", "bucket", "kind", "outcome")

	TaskSeconds = promauto.NewHistogramVec(prometheus.HistogramOpts{Name: prefix + "task_seconds",
		Help: "The duration of successful tasks.", Buckets: prometheus.ExponentialBuckets(0.005, 4, 10)}, []string{"bucket", "kind"})
)

func gauge(name, help string, labels ...string) *prometheus.GaugeVec {
	return promauto.NewGaugeVec(prometheus.GaugeOpts{Name: prefix + name, Help: help}, labels)
}

func counter(name, help string, labels ...string) *prometheus.CounterVec {
	return promauto.NewCounterVec(prometheus.CounterOpts{Name: prefix + name, Help: help}, labels)
}

// Serve answers at /metrics until the process ends.
func Serve(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	routes := http.NewServeMux()
	routes.Handle("GET /metrics", promhttp.HandlerFor(prometheus.DefaultGatherer, promhttp.HandlerOpts{MaxRequestsInFlight: 8}))
	server := &http.Server{Handler: routes, ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second, MaxHeaderBytes: 16 << 10}
	go server.Serve(listener)
	return nil
}

func SetConnected(is bool) {
	if is {
		connected.Set(1)
	} else {
		connected.Set(0)
	}
}
