// trainfs-bucket-agent moves data between S3 buckets and a trainfs file system.
// See trainfs-bucket-agent(8) and docs/design/buckets.md.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/pflag"

	"trainfs/bucket_agent/internal/agent"
	"trainfs/bucket_agent/internal/config"
	"trainfs/bucket_agent/internal/library"
	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/metrics"
	"trainfs/bucket_agent/internal/store"
)

const (
	program      = "trainfs-bucket-agent"
	exitUsage    = 2
	stopTimeout  = 10 * time.Second
	connectPause = time.Second

	heapBallastBytes = 32 << 20
)

var commit = "unknown" // ./build sets it.

const usage = `Usage: trainfs-bucket-agent --config=FILE [OPTION]...

Moves data between S3 buckets and the directories that "tfs bucket link" has
linked to them. FILE has a table for each bucket:

  [bucket.corpus]
  url = "s3://BUCKET/PREFIX"
  region = "us-east-1"
  credentials-file = "/etc/trainfs/corpus.credentials"

Options:
%s
Options override the keys of the same names. trainfs-bucket-agent(8) has all keys.
`

type commandLine struct {
	path      string
	onlyCheck bool
	overrides map[string]string
}

func exit(status int, err error) {
	fmt.Fprintf(os.Stderr, "%s: %s\n", program, logs.Printable(err.Error()))
	os.Exit(status)
}

func parseCommandLine() commandLine {
	line := commandLine{overrides: map[string]string{}}
	flags := pflag.NewFlagSet(program, pflag.ContinueOnError)
	flags.SortFlags = false
	flags.StringVar(&line.path, "config", "", "the TOML `FILE` with the buckets (required)")
	for _, option := range [][2]string{
		{"source", "the file system, as a `SOURCE` of mount: HOST[,HOST...]:/FSNAME"},
		{"key", "`FILE` with an admin key (default: /etc/trainfs/FSNAME.admin.key)"},
		{"name", "`NAME` of this agent in the status (default: the host name)"},
		{"metrics-listen", "serve Prometheus metrics over HTTP on `HOST:PORT` (default: off)"},
		{"log-file", "append the log to `FILE` instead of standard error"},
		{"log-level", "`LEVEL`: debug, info (default), warning, error or off"},
	} {
		flags.Func(option[0], option[1], func(value string) error { line.overrides[option[0]] = value; return nil })
	}
	flags.BoolVar(&line.onlyCheck, "check-config", false, "check the options and files, send no request, and exit")
	version := flags.Bool("version", false, "print the version and exit")
	help := flags.BoolP("help", "h", false, "print this help and exit")
	switch err := flags.Parse(os.Args[1:]); {
	case err != nil:
		exit(exitUsage, fmt.Errorf("%w; see --help", err))
	case *help:
		fmt.Printf(usage, strings.ReplaceAll(flags.FlagUsages(), "[=true|false]", strings.Repeat(" ", 13)))
		os.Exit(0)
	case *version:
		fmt.Printf("%s (trainfs) %s (commit %s)\n", program, library.Version(), commit)
		os.Exit(0)
	case flags.NArg() > 0:
		exit(exitUsage, fmt.Errorf("unexpected argument %q; name the file with --config", flags.Arg(0)))
	case line.path == "":
		exit(exitUsage, errors.New("--config=FILE is required; see --help"))
	}
	return line
}

func main() {
	// The live heap is often so small that the collector would run after every few requests. Untouched pages take no memory.
	defer runtime.KeepAlive(make([]byte, heapBallastBytes))
	line := parseCommandLine()
	settings, err := config.Load(line.path, line.overrides)
	if err != nil {
		exit(exitUsage, err)
	}
	host, _ := os.Hostname()
	worker := agent.New(fmt.Sprintf("%s:%d", cmp.Or(settings.Name, host), os.Getpid()))
	if err := worker.Configure(settings); err != nil {
		exit(exitUsage, fmt.Errorf("%s: %w", line.path, err))
	}
	if line.onlyCheck {
		fmt.Printf("%s is valid\n", line.path)
		return
	}
	if settings.Source == "" {
		exit(exitUsage, fmt.Errorf(`%s: the key source is missing; add source = "HOST:/FSNAME" at the top, or give --source`, line.path))
	}
	if err := prepare(settings); err != nil {
		exit(1, err)
	}
	run(worker, line, settings)
}

func prepare(settings config.Config) error {
	if key := settings.KeyFile(); key != "" {
		if _, err := os.ReadFile(key); err != nil {
			return fmt.Errorf("cannot read the key: %w", err)
		}
		if strings.Contains(key, ",") {
			return fmt.Errorf("the path of the key must have no comma: %s", key)
		}
	}
	if settings.MetricsListen != "" {
		if err := metrics.Serve(settings.MetricsListen); err != nil {
			return fmt.Errorf("metrics-listen: %w", err)
		}
	}
	return logs.Configure(settings.LogLevel, settings.LogFile)
}

func run(worker *agent.Agent, line commandLine, settings config.Config) {
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	signal.Ignore(syscall.SIGPIPE, syscall.SIGUSR2)
	ctx, cancel := context.WithCancel(context.Background())
	for _, bucket := range settings.Buckets {
		logs.Info("bucket %s is %s", bucket.Name, bucket.URL())
	}
	go connect(ctx, worker, settings)
	daemon.SdNotify(false, daemon.SdNotifyReady) // Like the manager, the agent is ready while the MDS is down.
	for <-signals == syscall.SIGHUP {
		if err := reload(worker, line); err != nil {
			logs.Error("the old configuration stays: %v", err)
		} else {
			logs.Info("reloaded %s", line.path)
		}
	}
	logs.Info("shutting down")
	daemon.SdNotify(false, daemon.SdNotifyStopping)
	cancel()
	// Tasks abort their uploads. One that waits for a server of the file system cannot be cancelled.
	awaitBriefly(worker.AwaitTasks)
	awaitBriefly(library.Shutdown)
}

func awaitBriefly(work func()) {
	ctx, done := context.WithTimeout(context.Background(), stopTimeout)
	go func() {
		defer done()
		work()
	}()
	<-ctx.Done()
}

func reload(worker *agent.Agent, line commandLine) error {
	settings, err := config.Load(line.path, line.overrides)
	if err == nil {
		err = worker.Configure(settings)
	}
	if err == nil {
		err = logs.Configure(settings.LogLevel, settings.LogFile)
	}
	return err
}

// connect looks for the key each time, which may appear later.
func connect(ctx context.Context, worker *agent.Agent, settings config.Config) {
	for logged, ok := "", true; ok; ok = store.Pause(ctx, connectPause) {
		options := "noatime,nolocal_reads"
		if key := settings.KeyFile(); key != "" {
			options += ",key=" + key
		}
		if settings.Encrypt {
			options += ",encrypt"
		}
		volume, err := library.Connect(settings.Source, options)
		if err == nil {
			worker.Start(ctx, volume)
			return
		}
		if err.Error() != logged && ctx.Err() == nil {
			logged = err.Error()
			logs.Warning("cannot reach the file system: %v; retrying", err)
		}
	}
}
