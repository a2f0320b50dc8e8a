package store

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"trainfs/bucket_agent/internal/keys"
	"trainfs/bucket_agent/internal/limit"
)

const (
	pageKeys = 1000
	// RefreshAttempts applies to each request of a refresh, in addition to the SDK's retries.
	RefreshAttempts = 3
)

// Versioning is what the agent can use of a bucket's versioning.
type Versioning struct {
	HasIDs    bool   // It is enabled or suspended, so objects can have version IDs.
	IsEnabled bool   // An overwrite keeps the old version.
	Note      string // why the agent does without it
}

// Ping checks the endpoint, the credentials and the bucket with one small listing.
// It returns the key of an object, if there is any besides the prefix's folder marker and the agent's marker.
func (b *Bucket) Ping(ctx context.Context, rank limit.Rank) (sample string, isEmpty bool, err error) {
	listing := &Listing{bucket: b, rank: rank}
	objects, err := listing.objectsPage(ctx, 3)
	if Is(err, Missing) {
		return "", false, b.failure(Misconfigured, "", "%s has no such bucket, or is not an S3 server; check url and endpoint", b.Server())
	}
	isData := func(object Object) bool { return object.Key != "" && object.Key != keys.Marker }
	slices.SortFunc(objects, func(a, b Object) int { return cmp.Compare(b.SizeBytes, a.SizeBytes) }) // folder markers last
	if i := slices.IndexFunc(objects, isData); i >= 0 {
		return objects[i].Key, false, err
	}
	return "", listing.IsComplete, err
}

// tolerate turns the refusal of an optional request into an error that is no problem of the bucket.
func (b *Bucket) tolerate(err error) error {
	if err != nil && Is(b.classify("", err), Denied) {
		return b.failure(Unsupported, "", "access is denied")
	}
	return err
}

func (b *Bucket) Versioning(ctx context.Context, rank limit.Rank) (Versioning, error) {
	output, err := call(ctx, b, rank, "other", "", func(r *request) (*s3.GetBucketVersioningOutput, error) {
		output, err := b.client.GetBucketVersioning(r.ctx, &s3.GetBucketVersioningInput{Bucket: &b.S3Bucket})
		return output, b.tolerate(err)
	})
	if err == nil && output.Status != "" {
		_, err = call(ctx, b, rank, "list", "", func(r *request) (*s3.ListObjectVersionsOutput, error) {
			output, err := b.client.ListObjectVersions(r.ctx, &s3.ListObjectVersionsInput{Bucket: &b.S3Bucket, Prefix: &b.Prefix, MaxKeys: aws.Int32(1)})
			return output, b.tolerate(err)
		})
	}
	if Is(err, Unsupported) || Is(err, Other) || Is(err, Missing) {
		return Versioning{Note: "the agent uses no version IDs, because the server refuses GetBucketVersioning or ListObjectVersions"}, nil
	}
	if err != nil {
		return Versioning{}, err
	}
	return Versioning{HasIDs: output.Status != "", IsEnabled: output.Status == types.BucketVersioningStatusEnabled}, nil
}

// Listing returns the current objects below the prefix. It belongs to one goroutine.
type Listing struct {
	bucket       *Bucket
	rank         limit.Rank
	withVersions bool
	next         position
	settled      map[string]bool // the keys whose latest version or delete marker was on the previous page
	IsComplete   bool
}

type position struct{ marker, version string }

func (b *Bucket) List(rank limit.Rank, withVersions bool) *Listing {
	return &Listing{bucket: b, rank: rank, withVersions: withVersions}
}

// NextPage can return no objects before the listing is complete.
func (l *Listing) NextPage(ctx context.Context) ([]Object, error) {
	return Persist(ctx, RefreshAttempts, func() ([]Object, error) {
		if l.withVersions {
			return l.versionsPage(ctx)
		}
		return l.objectsPage(ctx, pageKeys)
	})
}

func (l *Listing) objectsPage(ctx context.Context, count int32) ([]Object, error) {
	b := l.bucket
	page, err := call(ctx, b, l.rank, "list", "", func(r *request) (*s3.ListObjectsV2Output, error) {
		return b.client.ListObjectsV2(r.ctx, &s3.ListObjectsV2Input{Bucket: &b.S3Bucket, Prefix: &b.Prefix, MaxKeys: &count,
			EncodingType: types.EncodingTypeUrl, ContinuationToken: optional(l.next.marker)})
	})
	if err != nil {
		return nil, err
	}
	objects := make([]Object, 0, len(page.Contents))
	for _, each := range page.Contents {
		objects = append(objects, Object{Key: decodedKey(each.Key, page.EncodingType), ETag: plainETag(each.ETag),
			SizeBytes: aws.ToInt64(each.Size), Modified: aws.ToTime(each.LastModified)})
	}
	return objects, l.advance(objects, page.IsTruncated, position{marker: aws.ToString(page.NextContinuationToken)})
}

// Only the first entry of a key counts. SeaweedFS also marks the version "null" as the latest.
func (l *Listing) versionsPage(ctx context.Context) ([]Object, error) {
	b := l.bucket
	page, err := call(ctx, b, l.rank, "list", "", func(r *request) (*s3.ListObjectVersionsOutput, error) {
		return b.client.ListObjectVersions(r.ctx, &s3.ListObjectVersionsInput{Bucket: &b.S3Bucket, Prefix: &b.Prefix,
			MaxKeys: aws.Int32(pageKeys), EncodingType: types.EncodingTypeUrl,
			KeyMarker: optional(l.next.marker), VersionIdMarker: optional(l.next.version)})
	})
	if err != nil {
		return nil, err
	}
	objects := make([]Object, 0, len(page.Versions))
	settled := map[string]bool{}
	for _, marker := range page.DeleteMarkers {
		if aws.ToBool(marker.IsLatest) {
			settled[aws.ToString(marker.Key)] = true
		}
	}
	response, _ := middleware.GetRawResponse(page.ResultMetadata).(*smithyhttp.Response)
	isSeaweedFS := response != nil && strings.HasPrefix(response.Header.Get("Server"), "SeaweedFS")
	for _, each := range page.Versions {
		// SeaweedFS 4.18 lists a large object from before the versioning with a wrong ETag. Without one, the caller uses Head.
		if isSeaweedFS && plainVersion(each.VersionId) == "" && strings.Contains(plainETag(each.ETag), "-") {
			each.ETag = nil
		}
		if key := aws.ToString(each.Key); aws.ToBool(each.IsLatest) && !settled[key] && !l.settled[key] {
			settled[key] = true
			objects = append(objects, Object{Key: decodedKey(each.Key, page.EncodingType), Version: plainVersion(each.VersionId),
				ETag: plainETag(each.ETag), SizeBytes: aws.ToInt64(each.Size), Modified: aws.ToTime(each.LastModified)})
		}
	}
	l.settled = settled
	return objects, l.advance(objects, page.IsTruncated,
		position{decodedKey(page.NextKeyMarker, page.EncodingType), aws.ToString(page.NextVersionIdMarker)})
}

// advance also removes the prefix from the keys. An empty or foreign document must not pass for the last page.
func (l *Listing) advance(objects []Object, isTruncated *bool, next position) error {
	b := l.bucket
	if isTruncated == nil || *isTruncated && (next.marker == "" || next == l.next) {
		return b.failure(Other, "", "the response of %s is not a valid page of a listing; check endpoint", b.Server())
	}
	for i := range objects {
		key, found := strings.CutPrefix(objects[i].Key, b.Prefix)
		if !found {
			return b.failure(Other, "", "the listing has the key %q, which lacks the prefix", key)
		}
		objects[i].Key = key
	}
	l.next, l.IsComplete = next, !*isTruncated
	return nil
}

// A server that ignores the wish for encoded keys does not repeat it in its response.
func decodedKey(key *string, encoding types.EncodingType) string {
	if encoding == types.EncodingTypeUrl {
		if decoded, err := url.QueryUnescape(aws.ToString(key)); err == nil {
			return decoded
		}
	}
	return aws.ToString(key)
}
