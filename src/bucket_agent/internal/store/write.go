package store

import (
	"bytes"
	"context"
	"encoding/base64"
	"io"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"trainfs/bucket_agent/internal/limit"
	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/metrics"
)

const (
	partBytesMin    = 16 << 20
	partBytesMax    = 5 << 30
	partsMax        = 10000
	partWorkers     = 16
	partAttempts    = 5
	completeTimeout = 15 * time.Minute // S3 can take minutes to join the parts.
	abortTimeout    = 8 * time.Second
)

// Upload describes a conditional write. The package has no other write, and no delete.
type Upload struct {
	Key         string
	Data        io.ReaderAt
	SizeBytes   int64
	Metadata    map[string]string
	Replaces    string       // the ETag that the key must have; empty: the key must be free
	Confirm     func() error // runs after all data was read, and before the object becomes visible
	Sent        func(int64)  // counts bytes
	omitsQuotes bool         // around the ETag in If-Match
	sendsCRC    bool
}

func (u Upload) conditions() (ifMatch, ifNoneMatch *string) {
	if u.Replaces == "" {
		return nil, aws.String("*")
	}
	if u.omitsQuotes {
		return &u.Replaces, nil
	}
	return quotedETag(u.Replaces), nil
}

// partBytes returns a whole number of MiB.
func partBytes(sizeBytes int64) int64 {
	const unit = 1 << 20
	return max(partBytesMin, (sizeBytes+partsMax*unit-1)/(partsMax*unit)*unit)
}

// Upload fails with Changed if the condition does not hold, and with Unsupported if the server would ignore it.
func (b *Bucket) Upload(ctx context.Context, rank limit.Rank, upload Upload) (Object, error) {
	if partBytes(upload.SizeBytes) > partBytesMax {
		return Object{}, b.failure(Other, upload.Key, "the file is larger than 10,000 parts of 5 GiB")
	}
	if err := b.CheckConditions(ctx, rank); err != nil {
		return Object{}, err
	}
	if upload.SizeBytes <= partBytesMin {
		return b.writeConditionally(ctx, rank, &b.puts, b.put, upload)
	}
	if err := b.multiparts.run(func() error { return b.testConditions(ctx, rank, b.putParts, false) }); err != nil {
		return Object{}, err
	}
	return b.writeConditionally(ctx, rank, &b.multiparts, b.putParts, upload)
}

// body postpones the request's timeout whenever the transport takes more data.
type body struct {
	data    *bytes.Reader
	request *request
}

func (b body) Read(buffer []byte) (int, error) {
	b.request.timer.Reset(b.request.bucket.Timeout)
	return b.data.Read(buffer)
}
func (b body) Seek(offset int64, whence int) (int64, error) { return b.data.Seek(offset, whence) }

// Every store checks the MD5. Some also store the CRC, which is cheaper to verify and does not depend on the encryption.
type uploadChecksums struct{ md5, crc32c *string }

func (a *algorithm) encoded(data []byte) *string {
	state := a.newHash()
	state.Write(data)
	return aws.String(base64.StdEncoding.EncodeToString(state.Sum(nil)))
}

// withData calls `send` with a part of the data and its checksums. The buffer comes from no pool,
// because the transport may still read it after a failed request.
func (b *Bucket) withData(ctx context.Context, rank limit.Rank, upload Upload, offset, size int64, send func([]byte, uploadChecksums) error) error {
	release, err := b.memory.Acquire(ctx, rank, size)
	if err != nil {
		return err
	}
	defer release()
	data := make([]byte, size)
	if err := readFull(upload.Data, data, offset); err != nil {
		return err
	}
	checksums := uploadChecksums{md5: etagMD5.encoded(data)}
	if upload.sendsCRC {
		checksums.crc32c = crc32c.encoded(data)
	}
	if err := send(data, checksums); err != nil {
		return err
	}
	if upload.Sent != nil {
		metrics.Uploaded.WithLabelValues(b.Name).Add(float64(size))
		upload.Sent(size)
	}
	return nil
}

func (u Upload) confirm() error {
	if u.Confirm == nil {
		return nil
	}
	return u.Confirm()
}

func (b *Bucket) uploaded(upload Upload, version, etag *string) (Object, error) {
	if plainETag(etag) == "" {
		return Object{}, b.failure(Other, upload.Key, "the server returned no ETag for the new object")
	}
	return Object{Key: upload.Key, Version: plainVersion(version), ETag: plainETag(etag), SizeBytes: upload.SizeBytes}, nil
}

func (b *Bucket) put(ctx context.Context, rank limit.Rank, upload Upload) (Object, error) {
	return withExtension(&b.putChecksums, true, func(sendsCRC bool) (Object, error) {
		upload.sendsCRC = sendsCRC
		return b.tryPut(ctx, rank, upload)
	})
}

func (b *Bucket) tryPut(ctx context.Context, rank limit.Rank, upload Upload) (Object, error) {
	var output *s3.PutObjectOutput
	err := b.withData(ctx, rank, upload, 0, upload.SizeBytes, func(data []byte, checksums uploadChecksums) (err error) {
		if err := upload.confirm(); err != nil {
			return err
		}
		output, err = call(ctx, b, rank, "put", upload.Key, func(r *request) (*s3.PutObjectOutput, error) {
			input := &s3.PutObjectInput{Bucket: &b.S3Bucket, Key: b.fullKey(upload.Key), Metadata: upload.Metadata,
				Body: body{bytes.NewReader(data), r}, ContentLength: &upload.SizeBytes,
				ContentMD5: checksums.md5, ChecksumCRC32C: checksums.crc32c,
				ServerSideEncryption: types.ServerSideEncryption(b.SSE), SSEKMSKeyId: optional(b.SSEKMSKeyID)}
			input.IfMatch, input.IfNoneMatch = upload.conditions()
			return b.client.PutObject(r.ctx, input)
		})
		return err
	})
	if err != nil {
		return Object{}, err
	}
	return b.uploaded(upload, output.VersionId, output.ETag)
}

func (b *Bucket) putParts(ctx context.Context, rank limit.Rank, upload Upload) (Object, error) {
	return withExtension(&b.partChecksums, true, func(sendsCRC bool) (Object, error) {
		upload.sendsCRC = sendsCRC
		return b.tryPutParts(ctx, rank, upload)
	})
}

func (b *Bucket) tryPutParts(ctx context.Context, rank limit.Rank, upload Upload) (_ Object, err error) {
	var algorithm types.ChecksumAlgorithm
	if upload.sendsCRC {
		algorithm = types.ChecksumAlgorithmCrc32c
	}
	created, err := call(ctx, b, rank, "other", upload.Key, func(r *request) (*s3.CreateMultipartUploadOutput, error) {
		return b.client.CreateMultipartUpload(r.ctx,
			&s3.CreateMultipartUploadInput{Bucket: &b.S3Bucket, Key: b.fullKey(upload.Key), Metadata: upload.Metadata, ChecksumAlgorithm: algorithm,
				ServerSideEncryption: types.ServerSideEncryption(b.SSE), SSEKMSKeyId: optional(b.SSEKMSKeyID)})
	})
	if err != nil {
		return Object{}, err
	}
	defer func() {
		if err != nil {
			b.abort(upload.Key, created.UploadId)
		}
	}()
	size := partBytes(upload.SizeBytes)
	parts := make([]types.CompletedPart, countOf(upload.SizeBytes, size))
	err = inParallel(ctx, int64(len(parts)), partWorkers, func(ctx context.Context, i int64) error {
		parts[i].PartNumber = aws.Int32(int32(i + 1))
		return b.withData(ctx, rank, upload, i*size, min(size, upload.SizeBytes-i*size), func(data []byte, checksums uploadChecksums) (err error) {
			parts[i].ChecksumCRC32C = checksums.crc32c
			parts[i].ETag, err = Persist(ctx, partAttempts, func() (*string, error) {
				return b.putPart(ctx, rank, upload.Key, created.UploadId, parts[i].PartNumber, data, checksums)
			})
			return err
		})
	})
	if err == nil {
		err = upload.confirm()
	}
	if err != nil {
		return Object{}, err
	}
	output, err := Persist(ctx, 1, func() (*s3.CompleteMultipartUploadOutput, error) {
		return call(ctx, b, rank, "other", upload.Key, func(r *request) (*s3.CompleteMultipartUploadOutput, error) {
			r.timer.Reset(max(b.Timeout, completeTimeout))
			input := &s3.CompleteMultipartUploadInput{Bucket: &b.S3Bucket, Key: b.fullKey(upload.Key), UploadId: created.UploadId,
				MultipartUpload: &types.CompletedMultipartUpload{Parts: parts}}
			input.IfMatch, input.IfNoneMatch = upload.conditions()
			return b.client.CompleteMultipartUpload(r.ctx, input)
		})
	})
	if err != nil {
		return Object{}, err
	}
	return b.uploaded(upload, output.VersionId, output.ETag)
}

func (b *Bucket) putPart(ctx context.Context, rank limit.Rank, key string, id *string, number *int32, data []byte, checksums uploadChecksums) (etag *string, _ error) {
	output, err := call(ctx, b, rank, "put", key, func(r *request) (*s3.UploadPartOutput, error) {
		return b.client.UploadPart(r.ctx, &s3.UploadPartInput{Bucket: &b.S3Bucket, Key: b.fullKey(key), UploadId: id,
			PartNumber: number, Body: body{bytes.NewReader(data), r}, ContentLength: aws.Int64(int64(len(data))),
			ContentMD5: checksums.md5, ChecksumCRC32C: checksums.crc32c})
	})
	if err == nil {
		etag = output.ETag
	}
	return etag, err
}

// abort also runs for a task that was cancelled, because abandoned parts cost money.
func (b *Bucket) abort(key string, id *string) {
	ctx, cancel := context.WithTimeout(context.Background(), abortTimeout)
	defer cancel()
	_, err := call(ctx, b, limit.Rank{Urgent: true}, "other", key, func(r *request) (*s3.AbortMultipartUploadOutput, error) {
		return b.client.AbortMultipartUpload(r.ctx, &s3.AbortMultipartUploadInput{Bucket: &b.S3Bucket, Key: b.fullKey(key), UploadId: id})
	})
	if err != nil && !Is(err, Missing) {
		logs.Warning("%s: cannot abort the upload %s, whose parts stay until a lifecycle rule removes them: %v", b.Describe(key), aws.ToString(id), err)
	}
}
