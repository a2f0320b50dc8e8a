package main

import (
	"bytes"
	"fmt"
	"html"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// proxy counts the requests to an S3 server, and injects faults. Paths below /_control/ are its own.
type proxy struct {
	upstream string

	mutex     sync.Mutex
	counters  map[string]int64
	keys      map[string]map[string]int // by kind
	delay     time.Duration
	faults    []*fault
	cleared   chan struct{} // closed when the faults are removed
	extraKeys []string
}

type fault struct {
	action, kind, keyPart string
	skip, times           int   // times < 0: without end
	fromByte              int64 // of the start of the range
}

var buffers = sync.Pool{New: func() any { return new([256 << 10]byte) }}

func newProxy(upstream string) *proxy {
	return &proxy{upstream: upstream, counters: map[string]int64{}, keys: map[string]map[string]int{}, cleared: make(chan struct{})}
}

func kindOf(request *http.Request, key string) string {
	query := request.URL.Query()
	switch {
	case key == "" && (query.Has("list-type") || query.Has("versions")):
		return "list"
	case key == "":
		return "other"
	case request.Method == http.MethodDelete && query.Has("uploadId"):
		return "abort"
	}
	return strings.ToLower(request.Method)
}

func (p *proxy) add(name string, amount int64) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.counters[name] += amount
}

// admit counts a request, and returns what to do with it.
func (p *proxy) admit(kind, key string, firstByte int64) (action string, delay time.Duration, cleared <-chan struct{}) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.counters["all"]++
	p.counters[kind]++
	p.counters["in_flight"]++
	p.counters["peak"] = max(p.counters["peak"], p.counters["in_flight"])
	if p.keys[kind] == nil {
		p.keys[kind] = map[string]int{}
	}
	p.keys[kind][key]++
	for _, f := range p.faults {
		if f.times == 0 || f.kind != "" && f.kind != kind || !strings.Contains(key, f.keyPart) || firstByte < f.fromByte {
			continue
		}
		if f.skip--; f.skip < 0 {
			f.times--
			p.counters["faults"]++
			return f.action, p.delay, p.cleared
		}
	}
	return "", p.delay, p.cleared
}

func (p *proxy) hold(request *http.Request, cleared <-chan struct{}) {
	p.add("held", 1)
	defer p.add("held", -1)
	select {
	case <-cleared:
	case <-request.Context().Done():
		panic(http.ErrAbortHandler)
	}
}

func (p *proxy) ServeHTTP(writer http.ResponseWriter, request *http.Request) {
	name, key, _ := strings.Cut(strings.TrimPrefix(request.URL.Path, "/"), "/")
	if name == "_control" {
		p.control(writer, key, request)
		return
	}
	kind := kindOf(request, key)
	var firstByte int64
	fmt.Sscanf(request.Header.Get("Range"), "bytes=%d-", &firstByte)
	action, delay, cleared := p.admit(kind, key, firstByte)
	defer p.add("in_flight", -1)
	time.Sleep(delay)
	if refusal, found := refusals[action]; found {
		io.Copy(io.Discard, request.Body)
		writer.WriteHeader(refusal.status)
		fmt.Fprintf(writer, "<Error><Code>%s</Code><Message>injected by the test</Message></Error>", refusal.code)
		return
	}
	switch action {
	case "refuse":
		panic(http.ErrAbortHandler)
	case "hold":
		p.hold(request, cleared)
	}
	response, err := transport.RoundTrip(p.forwarded(request, action))
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer response.Body.Close()
	p.add("bytes_up", max(request.ContentLength, 0))
	switch action {
	case "lose-reply":
		panic(http.ErrAbortHandler)
	case "hold-reply":
		p.hold(request, cleared)
	}
	if kind == "list" && response.StatusCode == http.StatusOK {
		p.addExtraKeys(response)
	}
	maps.Copy(writer.Header(), response.Header)
	writer.WriteHeader(response.StatusCode)
	if action == "flip" && kind == "get" && response.StatusCode < 300 && !request.URL.Query().Has("attributes") {
		first, _ := io.ReadAll(io.LimitReader(response.Body, 1))
		for i := range first {
			first[i] ^= 1
		}
		p.relay(writer, bytes.NewReader(first), kind)
	}
	if action == "break" || action == "stall" {
		p.relay(writer, io.LimitReader(response.Body, max(response.ContentLength/2, 1)), kind)
		writer.(http.Flusher).Flush()
		if action == "break" {
			panic(http.ErrAbortHandler)
		}
		p.hold(request, cleared)
	}
	p.relay(writer, response.Body, kind)
}

var refusals = map[string]struct {
	status int
	code   string
}{
	"throttle": {http.StatusServiceUnavailable, "SlowDown"},
	"expire":   {http.StatusBadRequest, "ExpiredToken"},
	"fail":     {http.StatusInternalServerError, "InternalError"},
	"deny":     {http.StatusForbidden, "AccessDenied"},
	"archived": {http.StatusForbidden, "InvalidObjectState"},
	"region":   {http.StatusMovedPermanently, "PermanentRedirect"},
}

// The Host header stays as it is, because the signature covers it.
func (p *proxy) forwarded(request *http.Request, action string) *http.Request {
	out := request.Clone(request.Context())
	out.URL.Scheme, out.URL.Host, out.RequestURI = "http", p.upstream, ""
	if request.ContentLength == 0 {
		out.Body = nil
	}
	switch action {
	case "ignore-conditions":
		out.Header.Del("If-Match")
		out.Header.Del("If-None-Match")
		sign(out)
	case "ignore-range":
		out.Header.Del("Range")
		sign(out)
	}
	return out
}

func (p *proxy) relay(writer io.Writer, body io.Reader, kind string) {
	buffer := buffers.Get().(*[256 << 10]byte)
	defer buffers.Put(buffer)
	count, err := io.CopyBuffer(struct{ io.Writer }{writer}, body, buffer[:])
	if kind == "get" {
		p.add("bytes", count)
	}
	if err != nil {
		panic(http.ErrAbortHandler)
	}
}

var listedEntry = regexp.MustCompile(`<(?:Contents|Version)><Key>([^<]*)<`)

func placeFor(key string, page []byte, isEncoded bool) int {
	for _, found := range listedEntry.FindAllSubmatchIndex(page, -1) {
		other := html.UnescapeString(string(page[found[2]:found[3]]))
		if isEncoded {
			other, _ = url.QueryUnescape(other)
		}
		if other > key {
			return found[0]
		}
	}
	return bytes.LastIndex(page, []byte("</List"))
}

// addExtraKeys sorts them into the last page of a listing.
func (p *proxy) addExtraKeys(response *http.Response) {
	p.mutex.Lock()
	keys := p.extraKeys
	p.mutex.Unlock()
	if len(keys) == 0 {
		return
	}
	page, _ := io.ReadAll(response.Body)
	if bytes.Contains(page, []byte("</List")) && !bytes.Contains(page, []byte("<IsTruncated>true")) {
		element := "Contents"
		if response.Request.URL.Query().Has("versions") {
			element = "Version"
		}
		for _, key := range keys {
			isEncoded := bytes.Contains(page, []byte("<EncodingType>url"))
			size := 1
			if strings.HasSuffix(key, "/") { // a folder marker
				size = 0
			}
			more := fmt.Sprintf("<%s><Key>%s</Key><IsLatest>true</IsLatest><ETag>&quot;0&quot;</ETag><Size>%d</Size></%[1]s>",
				element, listedKey(key, isEncoded), size)
			page = slices.Insert(page, placeFor(key, page, isEncoded), []byte(more)...)
		}
	}
	response.Header.Del("Content-Length")
	response.Body = io.NopCloser(bytes.NewReader(page))
}
