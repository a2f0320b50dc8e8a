package store

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"golang.org/x/sync/errgroup"

	"trainfs/bucket_agent/internal/limit"
	"trainfs/bucket_agent/internal/metrics"
)

const (
	rangeBytes = 8 << 20
	chunkBytes = 2 << 20 // of a range, between two calls of the sink
	// A download that has data waits about 20 seconds for an unreachable bucket before it discards that data.
	attemptsWithData = 9
)

// Head returns that version, or the current one if `version` is empty.
func (b *Bucket) Head(ctx context.Context, rank limit.Rank, key, version string) (Object, error) {
	head := func(acceptsGzip bool) (*s3.HeadObjectOutput, error) {
		return call(ctx, b, rank, "head", key, func(r *request) (*s3.HeadObjectOutput, error) {
			input := &s3.HeadObjectInput{Bucket: &b.S3Bucket, Key: b.fullKey(key), VersionId: optional(version)}
			return b.client.HeadObject(r.ctx, input, acceptingGzip(acceptsGzip))
		})
	}
	output, err := head(false)
	if Is(err, Other) { // The response has no body that could name an expired token.
		if _, _, general := b.Ping(ctx, rank); Is(general, Unavailable) {
			return Object{}, general
		}
		output, err = head(false) // The token may have been renewed since.
	}
	if err == nil && (output.ContentLength == nil || strings.HasPrefix(aws.ToString(output.ETag), "W/")) {
		output, err = head(true)
	}
	if err != nil {
		return Object{}, err
	}
	return Object{Key: key, Version: plainVersion(output.VersionId), ETag: plainETag(output.ETag),
		SizeBytes: aws.ToInt64(output.ContentLength), Modified: aws.ToTime(output.LastModified), Metadata: output.Metadata,
		usesKMS: strings.HasPrefix(string(output.ServerSideEncryption), "aws:kms"),
		IsArchived: output.ArchiveStatus != "" || output.StorageClass == types.StorageClassGlacier ||
			output.StorageClass == types.StorageClassDeepArchive}, nil
}

// Check returns nil if a download of the object would find it.
func (b *Bucket) Check(ctx context.Context, rank limit.Rank, object Object) error {
	found, err := b.Head(ctx, rank, object.Key, object.Version)
	switch {
	case err != nil:
		return err
	case !object.is(found.Version, found.ETag) || found.SizeBytes != object.SizeBytes:
		return b.changed(object.Key)
	case found.IsArchived:
		return b.failure(Archived, object.Key, "the object is archived, and could not be read back")
	}
	return nil
}

// IsCurrent says whether the key still leads to that version. A lifecycle rule may erase any other.
func (b *Bucket) IsCurrent(ctx context.Context, rank limit.Rank, object Object) (bool, error) {
	found, err := b.Head(ctx, rank, object.Key, "")
	if Is(err, Missing) {
		return false, nil
	}
	return err == nil && object.is(found.Version, found.ETag), err
}

// MissingRight returns the right that a download of the key is found to lack, or nothing.
// HEAD needs the same rights as GET, except that for a KMS key.
func (b *Bucket) MissingRight(ctx context.Context, rank limit.Rank, key string, versioning Versioning) string {
	object, err := b.Head(ctx, rank, key, "")
	if Is(err, Denied) {
		return "s3:GetObject"
	}
	if !versioning.HasIDs {
		object.Version = ""
	}
	if object.Version != "" && Is(b.Check(ctx, rank, object), Denied) {
		return "s3:GetObjectVersion"
	}
	d := &download{bucket: b, rank: rank, object: object, sink: func([]byte, int64) error { return nil }}
	if object.usesKMS && Is(d.copyRange(ctx, 0, min(1, object.SizeBytes)), Denied) {
		return "kms:Decrypt"
	}
	return ""
}

func (o Object) is(version, etag string) bool {
	if o.Version != "" && version != "" {
		return o.Version == version
	}
	return o.ETag != "" && o.ETag == etag
}

// Sink gets each byte of an object once, in any order and from several goroutines.
type Sink func(data []byte, offset int64) error

// Download reads exactly that version. It sends one request for a small object.
func (b *Bucket) Download(ctx context.Context, rank limit.Rank, object Object, sink Sink) error {
	d := &download{bucket: b, rank: rank, object: object, sink: sink}
	return inParallel(ctx, (object.SizeBytes+rangeBytes-1)/rangeBytes, max(b.Requests/2, 1), func(ctx context.Context, i int64) error {
		return d.copyRange(ctx, i*rangeBytes, min((i+1)*rangeBytes, object.SizeBytes))
	})
}

// inParallel returns the first error, after all calls have returned.
func inParallel(ctx context.Context, count, workers int64, work func(context.Context, int64) error) error {
	if count == 1 {
		return work(ctx, 0)
	}
	group, ctx := errgroup.WithContext(ctx)
	var next atomic.Int64
	for range min(count, workers) {
		group.Go(func() error {
			for i := next.Add(1) - 1; i < count; i = next.Add(1) - 1 {
				if err := work(ctx, i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

type download struct {
	bucket  *Bucket
	rank    limit.Rank
	object  Object
	sink    Sink
	hasData atomic.Bool
}

// stream reads one range, with a new request for the rest whenever a response breaks off.
type stream struct {
	*download
	offset, end int64
	version     string
	acceptsGzip bool
	request     *request // nil between requests
	body        io.ReadCloser
}

func (d *download) copyRange(ctx context.Context, start, end int64) error {
	buffer, free, err := d.bucket.buffer(ctx, d.rank, min(chunkBytes, end-start))
	if err != nil {
		return err
	}
	defer free()
	s := &stream{download: d, offset: start, end: end, version: d.object.Version}
	defer s.close(nil)
	for s.offset < end {
		offset := s.offset
		chunk := buffer[:min(chunkBytes, end-offset)]
		if err := s.fill(ctx, chunk); err != nil {
			return err
		}
		metrics.Downloaded.WithLabelValues(d.bucket.Name).Add(float64(len(chunk)))
		if err := d.sink(chunk, offset); err != nil {
			return err
		}
	}
	return nil
}

func (s *stream) fill(ctx context.Context, chunk []byte) error {
	var failures retries
	for len(chunk) > 0 {
		count, err := s.read(ctx, chunk)
		chunk = chunk[count:]
		if count > 0 {
			failures = retries{}
			s.hasData.Store(true)
		}
		if err != nil && (!s.hasData.Load() || !failures.wait(ctx, err, attemptsWithData)) {
			return err
		}
	}
	return nil
}

func (s *stream) read(ctx context.Context, data []byte) (int, error) {
	if s.request == nil {
		if err := s.open(ctx); err != nil {
			return 0, err
		}
	}
	s.request.timer.Reset(s.bucket.Timeout)
	count, err := s.body.Read(data)
	s.request.timer.Stop() // The sink may take any time.
	s.offset += int64(count)
	if s.offset == s.end {
		return count, s.close(nil)
	}
	if err != nil {
		err = s.close(err)
	}
	return count, err
}

func (s *stream) close(err error) error {
	if s.request == nil {
		return nil
	}
	s.body.Close()
	err, s.request = s.request.end(err), nil
	return err
}

// An object from before its bucket had versioning outlives an overwrite, as the version "null".
func (s *stream) open(ctx context.Context) error {
	err := s.get(ctx)
	if s.version == "" && (Is(err, Changed) || Is(err, Missing)) {
		s.version = nullVersion
		if second := s.get(ctx); second == nil || Is(second, Unavailable) {
			return second
		}
	}
	return err
}

func (s *stream) get(ctx context.Context) error {
	b, object := s.bucket, s.object
	input := &s3.GetObjectInput{Bucket: &b.S3Bucket, Key: b.fullKey(object.Key), VersionId: optional(s.version)}
	if s.version == "" { // Some servers compare the condition with the current version, instead of the named one.
		input.IfMatch = quotedETag(object.ETag)
	}
	wantedRange := ""
	if s.offset > 0 || s.end < object.SizeBytes {
		input.Range = aws.String(fmt.Sprintf("bytes=%d-%d", s.offset, s.end-1))
		wantedRange = fmt.Sprintf("bytes %d-%d/%d", s.offset, s.end-1, object.SizeBytes)
	}
	r, err := b.begin(ctx, s.rank, "get", object.Key)
	if err != nil {
		return err
	}
	output, err := b.client.GetObject(r.ctx, input, acceptingGzip(s.acceptsGzip))
	if err != nil {
		return r.end(err)
	}
	s.request, s.body = r, output.Body
	if err = s.checkResponse(output, wantedRange); err == nil {
		return nil
	}
	if s.acceptsGzip {
		return s.close(err)
	}
	s.close(nil)
	s.acceptsGzip = true
	defer func() { s.acceptsGzip = s.request != nil }()
	return s.get(ctx)
}

// Servers and proxies may ignore conditions and ranges, or transform the data.
func (s *stream) checkResponse(output *s3.GetObjectOutput, wantedRange string) error {
	b, object := s.bucket, s.object
	switch gotRange, length := aws.ToString(output.ContentRange), aws.ToInt64(output.ContentLength); {
	case !object.is(plainVersion(output.VersionId), plainETag(output.ETag)):
		return b.changed(object.Key)
	case gotRange != wantedRange:
		return b.failure(Unsupported, object.Key, "the server sent the range %q instead of %q", gotRange, wantedRange)
	case length != s.end-s.offset:
		return b.failure(Other, object.Key, "the server announced %d bytes instead of %d", length, s.end-s.offset)
	}
	return nil
}
