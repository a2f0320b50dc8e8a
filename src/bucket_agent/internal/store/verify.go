package store

import (
	"bytes"
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/metrics"
)

const smallestPartBytes = 5 << 20 // that S3 allows, except for the last part

// verification finds the checksum of a download, and judges the data by it.
type verification struct {
	*download
	first     response
	expected  *checksum
	sizes     []int64 // of the hasher's segments; nil if the object cannot be verified
	isGuessed bool    // The sizes assume equal parts, so a mismatch proves nothing yet.

	reportsParts bool // HEAD has returned the size of a part, so a later refusal must not turn the check off.
}

// prepare sends no request for a small object.
func (v *verification) prepare(ctx context.Context, first response) error {
	v.first = first
	header := first.header
	if v.object.SizeBytes > rangeBytes { // The response for a range lacks the object's checksum.
		output, err := v.head(ctx, nil)
		if err != nil {
			return err
		}
		if output != nil {
			header = headerOf(output.ResultMetadata)
		}
	}
	v.expected = v.bucket.checksumIn(header)
	if err := v.chooseSizes(ctx); err != nil || v.sizes == nil {
		v.hasher.stop()
		return err
	}
	return v.hasher.start(ctx, v.expected.algorithm, v.sizes)
}

func (v *verification) chooseSizes(ctx context.Context) error {
	switch size := v.object.SizeBytes; {
	case v.expected == nil:
	case v.expected.parts == 0 && v.expected.polynomial != 0:
		v.sizes = evenSizes(size, rangeBytes)
	case v.expected.parts <= 1:
		v.sizes = []int64{size}
	case size <= rangeBytes:
		v.sizes, v.isGuessed = evenSizes(size, smallestPartBytes), true
	default:
		return v.learnParts(ctx, true)
	}
	return nil
}

// finish runs after the last piece.
func (v *verification) finish(ctx context.Context) error {
	b := v.bucket
	matches := func() bool { return bytes.Equal(v.expected.join(v.hasher.segments), v.expected.value) }
	if guess := v.sizes; v.isGuessed && !matches() {
		err := v.learnParts(ctx, false)
		if err == nil && v.sizes != nil && !slices.Equal(v.sizes, guess) {
			err = v.hasher.start(ctx, v.expected.algorithm, v.sizes)
		}
		if err != nil {
			return err
		}
	}
	if v.sizes == nil {
		metrics.Downloads.WithLabelValues(b.Name, metrics.Unverifiable).Inc()
		logs.Debug("%s: the store has no usable checksum, so the download is not verified", b.Describe(v.object.Key))
		return nil
	}
	if matches() {
		metrics.Downloads.WithLabelValues(b.Name, metrics.Verified).Inc()
		return nil
	}
	metrics.Downloads.WithLabelValues(b.Name, metrics.Corrupt).Inc()
	advice := "check the object and the network"
	if v.expected.algorithm == etagMD5 {
		advice += ", or set opaque-etags = true if this store's ETags are not MD5 checksums"
	}
	return b.failure(Corrupt, v.object.Key, "checksum mismatch: the download has the %s %x instead of %x; %s",
		v.expected.name, v.expected.join(v.hasher.segments), v.expected.value, advice)
}

func evenSizes(totalBytes, eachBytes int64) []int64 {
	sizes := make([]int64, countOf(totalBytes, eachBytes))
	for i := range sizes {
		sizes[i] = min(eachBytes, totalBytes-int64(i)*eachBytes)
	}
	return sizes
}

// learnParts sets the sizes to those of the upload's parts, or to nil if the store does not report them.
func (v *verification) learnParts(ctx context.Context, mayGuess bool) error {
	v.sizes, v.isGuessed = nil, false
	size, parts := v.object.SizeBytes, int64(v.expected.parts)
	sizes := make([]int64, parts)
	learn := func(ctx context.Context, i int64) error {
		output, err := v.head(ctx, aws.Int32(int32(i+1)))
		if output != nil {
			sizes[i] = aws.ToInt64(output.ContentLength)
		} else if err == nil && v.reportsParts {
			return v.bucket.failure(Other, v.object.Key, "cannot verify the download, because the store refuses HEAD for part %d; try again", i+1)
		}
		return err
	}
	err := learn(ctx, 0)
	v.reportsParts = sizes[0] > 0 && sizes[0] < size
	switch {
	case err != nil:
	case !v.reportsParts: // SeaweedFS ignores the number of the part.
		sizes, err = v.listParts(ctx)
	case mayGuess && countOf(size, sizes[0]) == parts:
		sizes, v.isGuessed = evenSizes(size, sizes[0]), true
	default:
		err = inParallel(ctx, parts-1, partWorkers, func(ctx context.Context, i int64) error { return learn(ctx, i+1) })
	}
	for _, each := range sizes {
		if each < 0 || each > size {
			return err
		}
		size -= each
	}
	if size == 0 && int64(len(sizes)) == parts {
		v.sizes = sizes
	}
	return err
}

// inquire returns neither a result nor an error if the store refuses the request.
// An outage or a vanished object is an error, because it must not turn the check off.
func inquire[T any](ctx context.Context, send func() (*T, error)) (*T, error) {
	output, err := Persist(ctx, attemptsWithData, send)
	if Is(err, Denied) || Is(err, Unsupported) || Is(err, Other) || Is(err, Changed) { // The last is HTTP 416, for a part.
		return nil, nil
	}
	return output, err
}

// head asks for a part, or for the whole object with its checksum.
func (v *verification) head(ctx context.Context, part *int32) (*s3.HeadObjectOutput, error) {
	b, version := v.bucket, v.first.version
	send := func() (*s3.HeadObjectOutput, error) {
		return withExtension(&b.readChecksums, part == nil, func(asks bool) (*s3.HeadObjectOutput, error) {
			return b.head(ctx, v.rank, v.object.Key, version, part, acceptingGzip(v.first.acceptsGzip), askingForChecksum(asks))
		})
	}
	isSame := func(output *s3.HeadObjectOutput) bool {
		etag := plainETag(output.ETag)
		isOfPart := part != nil && len(etag) == 2*etagMD5.sizeBytes && int(aws.ToInt32(output.PartsCount)) == v.expected.parts
		return isOfPart || v.object.requestedAs(version).is(plainVersion(output.VersionId), etag)
	}
	output, err := inquire(ctx, send)
	if !Is(err, Missing) && (output == nil || isSame(output)) {
		return output, err
	}
	if version == "" { // as in stream.open
		version = nullVersion
		if output, err = inquire(ctx, send); err != nil && !Is(err, Missing) || output != nil && isSame(output) {
			return output, err
		}
	}
	return nil, b.changed(v.object.Key)
}

func (v *verification) listParts(ctx context.Context) (sizes []int64, _ error) {
	b := v.bucket
	input := &s3.GetObjectAttributesInput{Bucket: &b.S3Bucket, Key: b.fullKey(v.object.Key), VersionId: optional(v.first.version),
		ObjectAttributes: []types.ObjectAttributes{types.ObjectAttributesObjectParts}}
	for len(sizes) < v.expected.parts {
		page, err := inquire(ctx, func() (*s3.GetObjectAttributesOutput, error) {
			return call(ctx, b, v.rank, "head", v.object.Key, func(r *request) (*s3.GetObjectAttributesOutput, error) {
				page, err := b.client.GetObjectAttributes(r.ctx, input, refusingObjectData(v.object.SizeBytes))
				return page, b.tolerate(err)
			})
		})
		if page == nil || page.ObjectParts == nil || len(page.ObjectParts.Parts) == 0 {
			return nil, err
		}
		for _, part := range page.ObjectParts.Parts {
			sizes = append(sizes, aws.ToInt64(part.Size))
		}
		input.PartNumberMarker = page.ObjectParts.NextPartNumberMarker
	}
	return sizes, nil
}
