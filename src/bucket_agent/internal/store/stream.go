package store

import (
	"context"
	"fmt"
	"io"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"trainfs/bucket_agent/internal/limit"
)

// stream reads one range, with a new request for the rest whenever a response breaks off.
type stream struct {
	*download
	rank        limit.Rank
	offset, end int64
	version     string
	acceptsGzip bool
	request     *request // nil between requests
	body        io.ReadCloser
}

func (d *download) newStream(rank limit.Rank, wanted Range) *stream {
	return &stream{download: d, rank: rank, offset: wanted.Offset, end: wanted.end(), version: d.object.Version}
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

func (s *stream) open(ctx context.Context) error {
	version, err := s.version, s.get(ctx)
	switch {
	case version == "" && (Is(err, Changed) || Is(err, Missing)):
		// An object from before its bucket had versioning outlives an overwrite, as the version "null".
		s.version = nullVersion
	case version != "" && s.acceptsCopy && (Is(err, Missing) || Is(err, Other)):
		// The version has expired after an equal upload, or its ID is from the store that the objects were copied from.
		s.version = ""
	default:
		return err
	}
	second := s.get(ctx)
	if second != nil {
		s.version = version
	}
	if second == nil || Is(second, Unavailable) {
		return second
	}
	return err
}

// requestedAs returns an object that only its ETag identifies, if a request has named another version.
func (o Object) requestedAs(version string) Object {
	if version != o.Version {
		o.Version = ""
	}
	return o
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
	output, err := withExtension(&b.readChecksums, wantedRange == "", func(asks bool) (*s3.GetObjectOutput, error) {
		r, err := b.begin(ctx, s.rank, "get", object.Key)
		if err != nil {
			return nil, err
		}
		output, err := b.client.GetObject(r.ctx, input, acceptingGzip(s.acceptsGzip), askingForChecksum(asks))
		if err != nil {
			return nil, r.end(err)
		}
		s.request, s.body = r, output.Body
		return output, nil
	})
	if err != nil {
		return err
	}
	if err = s.checkResponse(output, wantedRange); err == nil {
		if s.onFirstResponse == nil || s.hasResponse.Swap(true) {
			return nil
		}
		return s.onFirstResponse(response{headerOf(output.ResultMetadata), s.version, s.acceptsGzip})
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
	case !object.requestedAs(s.version).is(plainVersion(output.VersionId), plainETag(output.ETag)):
		return b.changed(object.Key)
	case gotRange != wantedRange:
		return b.failure(Unsupported, object.Key, "the server sent the range %q instead of %q", gotRange, wantedRange)
	case length != s.end-s.offset:
		return b.failure(Other, object.Key, "the server announced %d bytes instead of %d", length, s.end-s.offset)
	}
	return nil
}
