package store

// These tests imitate stores and policies that differ from a plain bucket at Amazon.

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"trainfs/bucket_agent/internal/keys"
	"trainfs/bucket_agent/internal/limit"
)

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

func TestHeadersOfUploads(t *testing.T) {
	settings := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
		if signed := r.Header.Get("Authorization"); strings.Contains(signed, "accept-encoding") || !strings.Contains(signed, "x-amz-request-payer") {
			t.Error(signed)
		}
		wanted := "aws:kmsalias/k"
		if r.URL.Query().Has("uploadId") {
			wanted = ""
		}
		if r.Header.Get("X-Amz-Server-Side-Encryption")+r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id") != wanted {
			t.Error(r.URL, r.Header)
		}
		w.Header().Set("ETag", "e")
		fmt.Fprint(w, "<Result><UploadId>u</UploadId><ETag>e</ETag></Result>")
	}).Bucket
	settings.Anonymous, settings.CredentialsFile = false, filepath.Join(t.TempDir(), "credentials")
	settings.RequesterPays, settings.SSE, settings.SSEKMSKeyID = true, "aws:kms", "alias/k"
	if err := os.WriteFile(settings.CredentialsFile, []byte("[default]\naws_access_key_id=a\naws_secret_access_key=b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	bucket, err := Open(settings)
	if err != nil {
		t.Fatal(err)
	}
	for _, write := range []writer{bucket.put, bucket.putParts} {
		if _, err := write(t.Context(), limit.Rank{}, Upload{Key: "k", Data: strings.NewReader("x"), SizeBytes: 1}); err != nil {
			t.Error(err)
		}
	}
}

func TestTranscodedObjectHasItsStoredBytes(t *testing.T) {
	for _, storedWith := range []string{"gzip", "identity"} {
		bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
			etag, data := `W/"e"`, "transcoded"
			if r.Header.Get(acceptEncoding) == storedWith {
				etag, data = `"e"`, "stored"
			}
			w.Header().Set("ETag", etag)
			fmt.Fprint(w, data)
		})
		var got memorySink
		object, err := bucket.Head(t.Context(), limit.Rank{}, "k", "")
		if err == nil {
			err = bucket.Download(t.Context(), limit.Rank{}, object, &got)
		}
		if err != nil || string(got.data) != "stored" {
			t.Errorf("%s: got %q, %v", storedWith, string(got.data), err)
		}
	}
}

func TestRefusedConditionIsAConflictOnlyIfTheObjectHasChanged(t *testing.T) {
	for name, c := range map[string]struct {
		present string
		accepts func(ifMatch string) bool
		wanted  Reason
	}{
		"without quotes":         {"e", func(tag string) bool { return tag == "e" }, ""},
		"never":                  {"e", func(string) bool { return false }, Unsupported},
		"ignored without quotes": {"e", func(tag string) bool { return tag != "" && tag[0] != '"' }, Unsupported},
		"changed":                {"f", func(tag string) bool { return tag == "f" }, Changed},
	} {
		var isWritten atomic.Bool
		bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("ETag", c.present)
			w.Header().Set("X-Amz-Meta-"+markerMetadata, "1")
			if r.Method == http.MethodPut && !c.accepts(r.Header.Get("If-Match")) {
				refuse(w, http.StatusPreconditionFailed, "PreconditionFailed")
			} else if r.Method == http.MethodPut && !strings.HasSuffix(r.URL.Path, keys.Marker) {
				isWritten.Store(true)
			}
		})
		_, err := bucket.Upload(t.Context(), limit.Rank{}, Upload{Key: "k", Data: strings.NewReader("x"), SizeBytes: 1, Replaces: "e"})
		if works := c.wanted == ""; isWritten.Load() != works || (err == nil) != works || !works && !Is(err, c.wanted) {
			t.Errorf("%s: %v, %v", name, isWritten.Load(), err)
		}
	}
}

// The response to a HEAD request has no body, and so no code.
func TestTemporaryErrorsAreWaitedOut(t *testing.T) {
	for code, status := range map[string]int{"SlowDown": http.StatusServiceUnavailable, "ExpiredToken": http.StatusBadRequest} {
		var attempts atomic.Int32
		bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
			if attempts.Load() == 1 {
				refuse(w, status, code)
			}
		})
		_, err := Persist(t.Context(), 1, func() (Object, error) { attempts.Add(1); return bucket.Head(t.Context(), limit.Rank{}, "k", "") })
		if err != nil || attempts.Load() != 2 {
			t.Errorf("%s: %v", code, err)
		}
	}
}

func TestMissingRightIsNamed(t *testing.T) {
	for right, isDenied := range map[string]func(*http.Request) bool{
		"":                    func(*http.Request) bool { return false },
		"s3:GetObject":        func(*http.Request) bool { return true },
		"s3:GetObjectVersion": func(r *http.Request) bool { return r.URL.Query().Has("versionId") },
		"kms:Decrypt":         func(r *http.Request) bool { return r.Method == http.MethodGet },
	} {
		bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("ETag", "e")
			w.Header().Set("X-Amz-Version-Id", "v")
			w.Header().Set("X-Amz-Server-Side-Encryption", "aws:kms")
			if isDenied(r) {
				w.WriteHeader(http.StatusForbidden)
			}
			fmt.Fprint(w, "x")
		})
		if got, err := bucket.MissingRight(t.Context(), limit.Rank{}, "k", Versioning{HasIDs: true}); got != right || err != nil {
			t.Errorf("got %q instead of %q", got, right)
		}
	}
}
