package store

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trainfs/bucket_agent/internal/limit"
)

const mib = 1 << 20

var randomBytes = sync.OnceValue(func() []byte {
	data := make([]byte, 64*mib)
	rand.NewChaCha8([32]byte{}).Read(data)
	return data
})

type memorySink struct {
	wanted                         []Range
	isAwaited                      atomic.Bool
	writtenBytes, readBytes, polls atomic.Int64

	mutex sync.Mutex
	data  []byte
}

func (s *memorySink) Wanted() []Range { return s.wanted }
func (s *memorySink) IsAwaited() bool { s.polls.Add(1); return s.isAwaited.Load() }

func (s *memorySink) WriteAt(data []byte, offset int64) (int, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.data = append(s.data, make([]byte, max(int(offset)+len(data)-len(s.data), 0))...)
	s.writtenBytes.Add(int64(len(data)))
	return copy(s.data[offset:], data), nil
}

func (s *memorySink) ReadAt(data []byte, offset int64) (int, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.readBytes.Add(int64(len(data)))
	return copy(data, s.data[offset:]), nil
}

// storedObject is a server with one object.
type storedObject struct {
	data       []byte
	etag       string
	parts      []int64
	hidesParts bool
	headers    map[string]string
	requests   atomic.Int64
}

func newStoredObject(a *algorithm, size int64, parts ...int64) *storedObject {
	o := &storedObject{data: randomBytes()[:size], etag: "e", parts: parts, headers: map[string]string{}}
	whole, suffix, rest := a.newHash(), "", o.data
	for _, size := range parts {
		part := a.newHash()
		part.Write(rest[:size])
		whole.Write(part.Sum(nil))
		rest, suffix = rest[size:], fmt.Sprint("-", len(parts))
	}
	whole.Write(rest)
	if a == etagMD5 {
		o.etag = hex.EncodeToString(whole.Sum(nil)) + suffix
	} else {
		o.headers[a.header] = base64.StdEncoding.EncodeToString(whole.Sum(nil)) + suffix
	}
	return o
}

func (o *storedObject) serve(w http.ResponseWriter, r *http.Request) {
	o.requests.Add(1)
	w.Header().Set("ETag", `"`+o.etag+`"`)
	for name, value := range o.headers {
		if !strings.Contains(name, "Checksum") || r.Header.Get("X-Amz-Checksum-Mode") != "" && r.Header.Get("Range") == "" {
			w.Header().Set(name, value)
		}
	}
	if part, err := strconv.Atoi(r.URL.Query().Get("partNumber")); err == nil && !o.hidesParts {
		w.Header().Set("Content-Length", fmt.Sprint(o.parts[part-1]))
		return
	}
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(o.data))
}

func (o *storedObject) flipBit() {
	o.data = slices.Clone(o.data)
	o.data[len(o.data)-1] ^= 1
}

func (o *storedObject) download(t *testing.T, bucket *Bucket, sink *memorySink) error {
	sink.data = make([]byte, len(o.data))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	err := bucket.Download(ctx, limit.Rank{}, Object{Key: "k", ETag: o.etag, SizeBytes: int64(len(o.data))}, sink)
	if err == nil && (!bytes.Equal(sink.data, o.data) || sink.writtenBytes.Load() != int64(len(o.data))) {
		t.Error("the sink did not get each byte once")
	}
	if bucket.heldBytes.Load() != 0 || ctx.Err() != nil {
		t.Errorf("%d bytes are still held, %v", bucket.heldBytes.Load(), ctx.Err())
	}
	return err
}

func await(t *testing.T, condition func() bool) {
	t.Helper()
	for start := time.Now(); !condition(); time.Sleep(time.Millisecond) {
		if time.Since(start) > time.Minute {
			t.Fatal("timeout")
		}
	}
}

func TestCRCsHaveTheirCheckValues(t *testing.T) {
	for i, wanted := range []string{"e3069283", "cbf43926", "ae8b14860a799888"} {
		state := algorithms[i].newHash()
		if fmt.Fprint(state, "123456789"); hex.EncodeToString(state.Sum(nil)) != wanted {
			t.Error(algorithms[i].name)
		}
	}
}

func TestEachChecksumFindsAFlippedBit(t *testing.T) {
	const large = 17*mib + 5
	check := func(a *algorithm, requests, size int64, parts ...int64) {
		t.Run(fmt.Sprint(a.name, "/", size, parts), func(t *testing.T) {
			o := newStoredObject(a, size, parts...)
			bucket := bucketWith(t, o.serve)
			if err := o.download(t, bucket, &memorySink{}); err != nil || o.requests.Load() != requests {
				t.Errorf("%d requests, %v", o.requests.Load(), err)
			}
			o.flipBit()
			if err := o.download(t, bucket, &memorySink{}); !errors.Is(err, ErrCorrupt) {
				t.Error(err)
			}
		})
	}
	for _, a := range append([]*algorithm{etagMD5}, algorithms...) {
		check(a, 1, 1000)
		check(a, 4, large)
	}
	for _, a := range []*algorithm{etagMD5, crc32c} {
		check(a, 1, 1000, 1000)
		check(a, 1, 6*mib, 5*mib, mib)
		check(a, 3, 7*mib, 6*mib, mib)
		check(a, 5, large, 6*mib+1, 6*mib+1, 5*mib+3)
		check(a, 8, large, 6*mib, 10*mib, mib+5) // The first part suggests equal ones.
		check(a, 7, large, 12*mib, 5*mib+5, 0)
	}
}

func TestObjectsWithoutAChecksumStayReadable(t *testing.T) {
	for name, change := range map[string]func(*storedObject, *Bucket){
		"KMS": func(o *storedObject, _ *Bucket) { o.headers["X-Amz-Server-Side-Encryption"] = "aws:kms" },
		"SSE-C": func(o *storedObject, _ *Bucket) {
			o.headers["X-Amz-Server-Side-Encryption-Customer-Algorithm"] = "AES256"
		},
		"other form":   func(o *storedObject, _ *Bucket) { o.etag += "-N" },
		"hidden parts": func(o *storedObject, _ *Bucket) { o.etag, o.hidesParts = o.etag+"-2", true },
		"wrong parts":  func(o *storedObject, _ *Bucket) { o.etag, o.parts = o.etag+"-2", []int64{1, 1} },
		"opaque-etags": func(_ *storedObject, b *Bucket) { b.OpaqueETags = true },
	} {
		for _, size := range []int64{1000, 9 * mib} {
			o := &storedObject{data: randomBytes()[:size], etag: impossibleETag, headers: map[string]string{}}
			bucket := bucketWith(t, o.serve)
			change(o, bucket)
			if err := o.download(t, bucket, &memorySink{}); err != nil || bucket.Problem() != "" {
				t.Error(name, size, err, bucket.Problem())
			}
		}
	}
}

func TestOtherSpellingsOfChecksums(t *testing.T) {
	for parts, header := range map[int]http.Header{
		0: {"X-Goog-Hash": {"md5=x, crc32c=AAAAAA=="}, "Etag": {impossibleETag}},
		3: {crc32c.header: {"AAAAAA=="}, "X-Amz-Checksum-Type": {"COMPOSITE"}, "Etag": {`"e-3"`}},
	} {
		if found := new(Bucket).checksumIn(header); found == nil || found.algorithm != crc32c || found.parts != parts {
			t.Error(header, found)
		}
	}
}

func TestStoreThatRefusesChecksumHeaders(t *testing.T) {
	o := newStoredObject(etagMD5, 1000)
	o.flipBit()
	var refusals atomic.Int64
	bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(fmt.Sprint(r.Header), "Checksum") {
			refusals.Add(1)
			refuse(w, http.StatusBadRequest, "InvalidArgument")
		} else if r.Method == http.MethodGet {
			o.serve(w, r)
		} else {
			w.Header().Set("ETag", "e")
			fmt.Fprint(w, "<Result><UploadId>u</UploadId><ETag>e</ETag></Result>")
		}
	})
	for _, write := range []writer{bucket.put, bucket.putParts, bucket.put, bucket.putParts} {
		if _, err := write(t.Context(), limit.Rank{}, Upload{Key: "k", Data: strings.NewReader("x"), SizeBytes: 1}); err != nil {
			t.Error(err)
		}
		if err := o.download(t, bucket, &memorySink{}); !errors.Is(err, ErrCorrupt) {
			t.Error(err)
		}
	}
	if refusals.Load() != 6 {
		t.Error(refusals.Load())
	}
}

func TestStrayRefusalDoesNotTurnTheCheckOff(t *testing.T) {
	for status, o := range map[int]*storedObject{
		http.StatusBadRequest: newStoredObject(crc32c, 1000),
		http.StatusForbidden:  newStoredObject(etagMD5, 11*mib, 5*mib, 5*mib, mib),
	} {
		o.flipBit()
		for stray := range int64(7) {
			if o.parts != nil && stray < 4 { // Before the first size, a refusal means that the store reports none.
				continue
			}
			var requests atomic.Int64
			bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
				if requests.Add(1) == stray+1 {
					refuse(w, status, "Stray")
				} else {
					o.serve(w, r)
				}
			})
			for range 2 {
				if o.download(t, bucket, &memorySink{}) == nil {
					t.Error(status, stray)
				}
			}
		}
	}
}

func TestWantedRangeComesFirst(t *testing.T) {
	o := newStoredObject(etagMD5, 64*mib)
	bucket := bucketWith(t, o.serve)
	sink := &memorySink{wanted: []Range{{38*mib + 5, 4096}, {70 * mib, 1}}}
	sink.isAwaited.Store(true)
	release, _ := bucket.requests.Acquire(t.Context(), limit.Rank{}, bucket.Requests) // Other tasks have all requests.
	result := make(chan error, 1)
	go func() { result <- o.download(t, bucket, sink) }()
	stopsAt := func(end int64) {
		await(t, func() bool { return sink.writtenBytes.Load() >= end-38*mib })
		polls := sink.polls.Load()
		await(t, func() bool { return sink.polls.Load() > polls+20 })
		sink.mutex.Lock()
		defer sink.mutex.Unlock()
		if sink.writtenBytes.Load() != end-38*mib || !bytes.Equal(sink.data[38*mib:end], o.data[38*mib:end]) {
			t.Errorf("%d bytes have arrived", sink.writtenBytes.Load())
		}
	}
	stopsAt(40 * mib)
	release()
	stopsAt(56 * mib)
	sink.isAwaited.Store(false)
	if err := <-result; err != nil || sink.readBytes.Load() == 0 {
		t.Error(err, sink.readBytes.Load())
	}
}

func TestDownloadContinuesInsideARangeUntilAReload(t *testing.T) {
	for _, reloads := range []bool{false, true} {
		o := newStoredObject(crc32c, 1000)
		var requests atomic.Int64
		bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
			switch count := requests.Add(1); {
			case count == 1:
				w.Header().Set("ETag", o.etag)
				w.Header().Set(crc32c.header, o.headers[crc32c.header])
				w.Header().Set("Content-Length", "1000")
				w.Write(o.data[:300])
			case count == 2 || reloads:
				refuse(w, http.StatusBadRequest, "ExpiredToken")
			case r.Header.Get("Range") == "bytes=300-999":
				o.serve(w, r)
			}
		})
		result := make(chan error, 1)
		go func() { result <- o.download(t, bucket, &memorySink{}) }()
		if await(t, func() bool { return requests.Load() >= 2 }); reloads {
			bucket.Retire()
		}
		if err := <-result; reloads && !Is(err, Unavailable) || !reloads && err != nil {
			t.Error(reloads, err)
		}
	}
}

func TestOnlyAnEqualCopyStandsInForAMissingVersion(t *testing.T) {
	for status, size := range map[int]int64{http.StatusNotFound: 9 * mib, http.StatusBadRequest: 1000} {
		o := newStoredObject(etagMD5, size)
		o.headers["X-Amz-Version-Id"] = "new"
		bucket := bucketWith(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Del("If-Match"); r.URL.Query().Has("versionId") {
				refuse(w, status, "NoSuchVersion")
			} else {
				o.serve(w, r)
			}
		})
		for i, object := range []Object{{ETag: o.etag, SizeBytes: size}, {ETag: "other", SizeBytes: size}, {ETag: o.etag, SizeBytes: size - 1}} {
			object.Key, object.Version = "k", "old"
			if err := bucket.Download(t.Context(), limit.Rank{}, object, &memorySink{}); (err == nil) != (i == 0) {
				t.Error(object, err)
			}
			if isEqual, _ := bucket.Equals(t.Context(), limit.Rank{}, object, bytes.NewReader(o.data)); isEqual {
				t.Error("an export would adopt a missing version")
			}
		}
	}
}

func TestEquals(t *testing.T) {
	o := newStoredObject(crc32c, 9*mib)
	bucket := bucketWith(t, o.serve)
	for _, wanted := range []bool{true, false} {
		got, err := bucket.Equals(t.Context(), limit.Rank{}, Object{Key: "k", ETag: o.etag, SizeBytes: 9 * mib}, bytes.NewReader(randomBytes()))
		if got != wanted || err != nil {
			t.Error(got, err)
		}
		o.flipBit()
	}
}
