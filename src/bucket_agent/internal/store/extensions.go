package store

// The newer parts of the S3 API, which some stores refuse or misunderstand.

import (
	"net/http"
	"sync/atomic"
	"time"

	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"trainfs/bucket_agent/internal/logs"
)

// A refusal may have had another cause, so it does not count for ever.
const refusalLifetime = 10 * time.Minute

// extension remembers whether the store accepts some optional headers.
type extension struct {
	warning   string // for the first refusal
	hasWorked atomic.Bool
	refusedAt atomic.Pointer[time.Time]
}

// withExtension does without the extension only after two refusals, and never once it has worked.
func withExtension[T any](e *extension, isWanted bool, send func(usesIt bool) (T, error)) (result T, err error) {
	if at := e.refusedAt.Load(); !isWanted || at != nil && time.Since(*at) < refusalLifetime && !e.hasWorked.Load() {
		return send(false)
	}
	for range 2 {
		if result, err = send(true); err == nil {
			e.hasWorked.Store(true)
		}
		if e.hasWorked.Load() || !Is(err, Other) && !Is(err, Unsupported) {
			return result, err
		}
	}
	refusal := err
	if result, err = send(false); (err == nil || Is(err, Changed)) && e.refusedAt.Swap(new(time.Now())) == nil {
		logs.Warning("%v; %s", refusal, e.warning)
	}
	return result, err
}

// With the SDK's own field for this header, the SDK would hash the data too.
var checksumMode = smithyhttp.SetHeaderValue("X-Amz-Checksum-Mode", "ENABLED")

func askingForChecksum(asks bool) func(*s3.Options) {
	return func(o *s3.Options) {
		if asks {
			o.APIOptions = append(o.APIOptions, checksumMode)
		}
	}
}

func headerOf(result middleware.Metadata) http.Header {
	return awsmiddleware.GetRawResponse(result).(*smithyhttp.Response).Header
}

// A store that does not know a query may send the object, which the SDK would parse as XML.
func refusingObjectData(sizeBytes int64) func(*s3.Options) {
	return func(o *s3.Options) {
		inner := o.HTTPClient
		o.HTTPClient = smithyhttp.ClientDoFunc(func(request *http.Request) (*http.Response, error) {
			response, err := inner.Do(request)
			if err == nil && response.StatusCode == http.StatusOK && response.ContentLength == sizeBytes {
				response.Body.Close()
				response.StatusCode, response.Body, response.ContentLength = http.StatusNotImplemented, http.NoBody, 0
			}
			return response, err
		})
	}
}
