package store

// These tests cover responses that the cluster tests cannot get from their S3 server.

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"trainfs/bucket_agent/internal/config"
	"trainfs/bucket_agent/internal/limit"
)

func bucketWith(t *testing.T, handler http.HandlerFunc) *Bucket {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	bucket, err := Open(config.Bucket{Name: "corpus", S3Bucket: "b", Prefix: "p/", Endpoint: server.URL, Region: "us-east-1",
		PathStyle: true, Anonymous: true, Timeout: time.Minute, Requests: 4, MemoryBytes: 16 << 20})
	if err != nil {
		t.Fatal(err)
	}
	return bucket
}

func TestDownloadChecksTheResponse(t *testing.T) {
	const data = "\x1f\x8bdata"
	for _, c := range []struct {
		etag, version, body string
		wanted              Reason
	}{{`"e"`, "v", data, ""}, {`"e"`, "", data, ""}, {`"e"`, "w", data, Changed}, {`"f"`, "", data, Changed},
		{"", "", data, Changed}, {`"e"`, "v", data + "more", Other}} {
		bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Encoding", "gzip") // It must not be decoded.
			w.Header().Set("ETag", c.etag)
			w.Header().Set("X-Amz-Version-Id", c.version)
			fmt.Fprint(w, c.body)
		})
		var got memorySink
		err := bucket.Download(t.Context(), limit.Rank{}, Object{Key: "k", Version: "v", ETag: "e", SizeBytes: int64(len(data))}, &got)
		if c.wanted == "" && (err != nil || string(got.data) != data) || c.wanted != "" && (!Is(err, c.wanted) || len(got.data) > 0) {
			t.Errorf("%+v: got %q, %v", c, string(got.data), err)
		}
	}
}

func TestOnlyALastPageCompletesAListing(t *testing.T) {
	for _, page := range []string{"", "<html>hello</html>", "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
		"<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>q/a</Key></Contents></ListBucketResult>"} {
		listing := bucketWith(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, page) }).List(limit.Rank{}, false)
		if _, err := listing.NextPage(t.Context()); err == nil || listing.IsComplete {
			t.Errorf("%q is accepted", page)
		}
	}
}

func TestListingOfEncodedVersions(t *testing.T) {
	listing := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "<ListVersionsResult><EncodingType>url</EncodingType>")
		if r.URL.Query().Get("key-marker") == "p/a b+" && r.URL.Query().Get("version-id-marker") == "2" {
			fmt.Fprint(w, `<IsTruncated>false</IsTruncated><Version><Key>p/a+b%2B</Key><VersionId>1</VersionId></Version>
				<DeleteMarker><Key>p/c</Key><IsLatest>true</IsLatest></DeleteMarker><Version><Key>p/c</Key><IsLatest>true</IsLatest></Version>
				<Version><Key>p/d</Key><VersionId>null</VersionId><IsLatest>true</IsLatest></Version>`)
		} else {
			fmt.Fprint(w, `<IsTruncated>true</IsTruncated><NextKeyMarker>p/a+b%2B</NextKeyMarker><NextVersionIdMarker>2</NextVersionIdMarker>
				<Version><Key>p/a+b%2B</Key><VersionId>2</VersionId><IsLatest>true</IsLatest></Version>`)
		}
		fmt.Fprint(w, "</ListVersionsResult>")
	}).List(limit.Rank{}, true)
	var got string
	for !listing.IsComplete {
		page, err := listing.NextPage(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, object := range page {
			got += object.Key + "@" + object.Version + ";"
		}
	}
	if got != "a b+@2;d@;" {
		t.Fatal(got)
	}
}

func TestWrongRegionIsNamed(t *testing.T) {
	bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
		w.WriteHeader(http.StatusMovedPermanently)
	})
	if _, _, err := bucket.Ping(t.Context(), limit.Rank{}); err == nil || !strings.Contains(bucket.Problem(), `set region = "eu-west-1"`) {
		t.Fatal(err)
	}
}

func TestReadOnlyPolicyMeansNoVersioning(t *testing.T) {
	bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(http.StatusForbidden) })
	versioning, err := bucket.Versioning(t.Context(), limit.Rank{})
	if err != nil || versioning.HasIDs || versioning.Note == "" || bucket.Problem() != "" {
		t.Fatal(versioning, err, bucket.Problem())
	}
}

func TestRefusedOptionalRequestKeepsTheProblem(t *testing.T) {
	for _, status := range []int{http.StatusForbidden, http.StatusNotImplemented} {
		bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("versioning") {
				w.WriteHeader(status)
			} else {
				w.WriteHeader(http.StatusForbidden)
			}
		})
		if _, _, err := bucket.Ping(t.Context(), limit.Rank{}); !Is(err, Denied) {
			t.Fatal(err)
		}
		if _, err := bucket.Versioning(t.Context(), limit.Rank{}); err != nil || !strings.Contains(bucket.Problem(), "access is denied") {
			t.Errorf("HTTP %d: the error is %v, and the problem is %q", status, err, bucket.Problem())
		}
	}
}

func TestArchivedObjectFailsTheCheck(t *testing.T) {
	bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"e"`)
		w.Header().Set("X-Amz-Storage-Class", "DEEP_ARCHIVE")
	})
	if err := bucket.Check(t.Context(), limit.Rank{}, Object{Key: "k", ETag: "e"}); !Is(err, Archived) {
		t.Fatal(err)
	}
}

func TestPartsAreWithinTheLimit(t *testing.T) {
	for _, size := range []int64{1, partBytesMin * partsMax, partBytesMin*partsMax + 1, 5 << 40} {
		if part := partBytes(size); part < partBytesMin || part*partsMax < size {
			t.Errorf("%d bytes have parts of %d", size, part)
		}
	}
}
