package store

import (
	"context"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"golang.org/x/sync/errgroup"

	"trainfs/bucket_agent/internal/limit"
)

func (b *Bucket) head(ctx context.Context, rank limit.Rank, key, version string, part *int32, options ...func(*s3.Options)) (*s3.HeadObjectOutput, error) {
	send := func(r *request) (*s3.HeadObjectOutput, error) {
		input := &s3.HeadObjectInput{Bucket: &b.S3Bucket, Key: b.fullKey(key), VersionId: optional(version), PartNumber: part}
		return b.client.HeadObject(r.ctx, input, options...)
	}
	output, err := call(ctx, b, rank, "head", key, send)
	if Is(err, Other) { // The response has no body that could name an expired token.
		if _, _, general := b.Ping(ctx, rank); Is(general, Unavailable) {
			return nil, general
		}
		return call(ctx, b, rank, "head", key, send) // The token may have been renewed since.
	}
	return output, err
}

// Head returns that version, or the current one if `version` is empty.
func (b *Bucket) Head(ctx context.Context, rank limit.Rank, key, version string) (Object, error) {
	output, err := b.head(ctx, rank, key, version, nil)
	if err == nil && (output.ContentLength == nil || strings.HasPrefix(aws.ToString(output.ETag), "W/")) {
		output, err = b.head(ctx, rank, key, version, nil, acceptingGzip(true))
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

// MissingRight returns the right that a download of the key is found to lack, or nothing. It fails only with Unavailable.
// HEAD needs the same rights as GET, except that for a KMS key.
func (b *Bucket) MissingRight(ctx context.Context, rank limit.Rank, key string, versioning Versioning) (string, error) {
	right := "s3:GetObject"
	object, err := b.Head(ctx, rank, key, "")
	if !versioning.HasIDs {
		object.Version = ""
	}
	if object.Version != "" {
		right, err = "s3:GetObjectVersion", b.Check(ctx, rank, object)
	}
	if err == nil && object.usesKMS {
		firstByte := Range{0, min(1, object.SizeBytes)}
		s := (&download{bucket: b, object: object}).newStream(rank, firstByte)
		right, err = "kms:Decrypt", s.fill(ctx, make([]byte, firstByte.Length))
	}
	switch {
	case Is(err, Denied):
		return right, nil
	case Is(err, Unavailable):
		return "", err
	}
	return "", nil
}

func (o Object) is(version, etag string) bool {
	if o.Version != "" && version != "" {
		return o.Version == version
	}
	return o.ETag != "" && o.ETag == etag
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
