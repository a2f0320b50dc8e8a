// Package store talks to one S3 bucket through the AWS SDK, within that bucket's limits on
// requests and memory. Keys are relative to the configured prefix. All methods are thread-safe.
package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/logging"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"trainfs/bucket_agent/internal/config"
	"trainfs/bucket_agent/internal/limit"
	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/metrics"
)

const connectTimeout = 5 * time.Second

type Bucket struct {
	config.Bucket
	client           *s3.Client
	requests, memory *limit.Limit
	puts, multiparts conditionCheck
	retired          chan struct{}

	readChecksums, putChecksums, partChecksums extension

	heldBytes      atomic.Int64 // of the pieces that wait for a hasher
	largeDownloads atomic.Int64

	mutex   sync.Mutex
	problem string
}

// Object is one version of an object. Its ETag has no quotes.
type Object struct {
	Key, Version, ETag string
	SizeBytes          int64
	Modified           time.Time
	IsArchived         bool              // only from Head
	Metadata           map[string]string // likewise
	usesKMS            bool              // likewise
}

// Reserve returns by how much blocked readers may exceed a limit.
func Reserve(capacity int64) int64 { return (capacity + 3) / 4 }

// Open checks the local files of the configuration, and sends no request.
func Open(settings config.Bucket) (*Bucket, error) {
	b := &Bucket{Bucket: settings, retired: make(chan struct{}),
		requests: limit.New(settings.Requests, Reserve(settings.Requests)),
		memory:   limit.New(settings.MemoryBytes, Reserve(settings.MemoryBytes))}
	b.readChecksums.warning = "the store refuses requests for checksums, so only ETags can verify downloads"
	b.putChecksums.warning = "the store refuses CRC32C, so uploads have only an MD5"
	b.partChecksums.warning = "the store refuses CRC32C, so multipart uploads have only MD5s"
	options, err := credentialOptions(settings)
	if err != nil {
		return nil, err
	}
	if settings.CAFile != "" {
		certificates, err := os.ReadFile(settings.CAFile)
		if err != nil {
			return nil, fmt.Errorf("ca-file: %w", err)
		}
		options = append(options, awsconfig.WithCustomCABundle(bytes.NewReader(certificates)))
	}
	sdk, err := awsconfig.LoadDefaultConfig(context.Background(), append(options, awsconfig.WithRegion(settings.Region),
		awsconfig.WithHTTPClient(httpClient(settings)), awsconfig.WithLogger(logging.Nop{}))...)
	if err != nil {
		return nil, err
	}
	b.Region = cmp.Or(sdk.Region, "us-east-1")
	b.client = s3.NewFromConfig(sdk, func(o *s3.Options) {
		o.Region, o.UsePathStyle = b.Region, settings.PathStyle
		if settings.Endpoint != "" {
			o.BaseEndpoint = &settings.Endpoint
		}
		if !settings.Anonymous {
			o.Credentials, o.HTTPSignerV4 = markedProvider{sdk.Credentials}, &signer{}
		}
		if settings.RequesterPays {
			o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue("X-Amz-Request-Payer", "requester"))
		}
		// This package handles checksums itself. The SDK would send them in trailers, which many servers do not know.
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		o.Retryer = retry.NewStandard(func(r *retry.StandardOptions) { r.MaxBackoff, r.RateLimiter = time.Second, ratelimit.None })
	})
	metrics.Problem.WithLabelValues(b.Name).Set(0)
	for _, result := range []string{metrics.Verified, metrics.Unverifiable, metrics.Corrupt} {
		metrics.Downloads.WithLabelValues(b.Name, result) // An alert on an increase needs the zero.
	}
	return b, nil
}

// Retire is called once, when a reload has replaced these settings. Running tasks go on, but no longer wait for an unavailable bucket.
func (b *Bucket) Retire() { close(b.retired) }

func httpClient(settings config.Bucket) *awshttp.BuildableClient {
	return awshttp.NewBuildableClient().
		WithDialerOptions(func(dialer *net.Dialer) { dialer.Timeout = connectTimeout }).
		WithTransportOptions(func(transport *http.Transport) {
			connections := int(settings.Requests + Reserve(settings.Requests))
			transport.MaxIdleConns, transport.MaxIdleConnsPerHost = connections, connections
			transport.DisableCompression = true
			// HTTP/2 would put all requests on one connection.
			transport.Protocols = new(http.Protocols)
			transport.Protocols.SetHTTP1(true)
		})
}

// Problem says why the last request failed, unless the reason concerned only its object, or the right to write.
func (b *Bucket) Problem() string {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return b.problem
}

func (b *Bucket) setProblem(problem string) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if problem != "" && b.problem == "" {
		logs.Warning("%s", problem)
		metrics.Problem.WithLabelValues(b.Name).Set(1)
	} else if problem == "" && b.problem != "" {
		logs.Info("bucket %s responds again", b.Name)
		metrics.Problem.WithLabelValues(b.Name).Set(0)
	}
	b.problem = problem
}

// Describe names the bucket and a key for a message.
func (b *Bucket) Describe(key string) string {
	return fmt.Sprintf("bucket %s: %s%s", b.Name, b.URL(), logs.Printable(key))
}

// request is one of the bucket's requests in flight. Its context ends when the timer fires.
type request struct {
	bucket      *Bucket
	key         string
	isWrite     bool
	ctx, parent context.Context
	timer       *time.Timer
	release     func()
}

var errStalled = errors.New("stalled")

func (b *Bucket) begin(parent context.Context, rank limit.Rank, kind, key string) (*request, error) {
	release, err := b.requests.Acquire(parent, rank, 1)
	if err != nil {
		return nil, err
	}
	metrics.Requests.WithLabelValues(b.Name, kind).Inc()
	inFlight := metrics.InFlight.WithLabelValues(b.Name)
	inFlight.Inc()
	ctx, cancel := context.WithCancelCause(parent)
	timer := time.AfterFunc(b.Timeout, func() { cancel(errStalled) })
	isWrite := kind == "put" || kind == "other" && key != "" // The latter belong to multipart uploads.
	return &request{b, key, isWrite, ctx, parent, timer, func() { timer.Stop(); cancel(nil); inFlight.Dec(); release() }}, nil
}

// end returns nil, an *Error, or the reason why the caller's context has ended.
func (r *request) end(err error) error {
	defer r.release()
	b := r.bucket
	if err == nil {
		b.setProblem("")
		return nil
	}
	if r.parent.Err() != nil {
		return context.Cause(r.parent)
	}
	if context.Cause(r.ctx) == errStalled {
		err = errStalled
	}
	failure := b.classify(r.key, err)
	metrics.Failures.WithLabelValues(b.Name, string(failure.Reason)).Inc()
	if failure.Reason == Denied && r.isWrite { // Read-only credentials still serve all reads.
		return &Error{Reason: Denied, Message: failure.Message + "; an export needs the right to write, s3:PutObject, and some policies need the key sse"}
	}
	switch failure.Reason {
	case Denied, Unavailable, Misconfigured:
		b.setProblem(failure.Message)
	case Unsupported: // Wrong credentials get the same refusal of an optional request, so it does not end a problem.
	default:
		b.setProblem("")
	}
	return failure
}

// call sends a request whose response has no streamed body.
func call[T any](ctx context.Context, b *Bucket, rank limit.Rank, kind, key string, send func(*request) (*T, error)) (*T, error) {
	r, err := b.begin(ctx, rank, kind, key)
	if err != nil {
		return nil, err
	}
	output, err := send(r)
	return output, r.end(err)
}

func (b *Bucket) fullKey(key string) *string { return aws.String(b.Prefix + key) }

func plainETag(etag *string) string  { return strings.Trim(aws.ToString(etag), `"`) }
func quotedETag(etag string) *string { return aws.String(`"` + etag + `"`) }

// The version "null" belongs to an object from a time without versioning, and can be overwritten.
const nullVersion = "null"

func plainVersion(version *string) string {
	if aws.ToString(version) == nullVersion {
		return ""
	}
	return aws.ToString(version)
}

func optional(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}
