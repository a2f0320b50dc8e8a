package store

import (
	"net/http"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

const acceptEncoding = "Accept-Encoding"

// Google Cloud Storage decompresses an object with Content-Encoding: gzip, unless the request accepts
// gzip. A proxy may compress other objects if it does. So only a second attempt accepts it.
func acceptingGzip(accepts bool) func(*s3.Options) {
	return func(o *s3.Options) {
		if accepts {
			o.HTTPClient = gzipClient{o.HTTPClient}
		}
	}
}

type gzipClient struct{ inner s3.HTTPClient }

func (c gzipClient) Do(request *http.Request) (*http.Response, error) {
	request.Header.Set(acceptEncoding, "gzip")
	return c.inner.Do(request)
}
