// s3helper is the S3 client and the proxy of the bucket tests. ../buckets.sh describes its commands.
// It needs only the standard library, so it shares no code with the agent that it tests.
package main

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const parallelPuts = 16

var errInternal = errors.New("500 Internal Server Error")

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: s3helper BUCKET_URL COMMAND [ARGUMENT...]")
		os.Exit(2)
	}
	address, err := url.Parse(os.Args[1])
	if err == nil {
		err = bucket{address}.run(os.Args[2], os.Args[3:])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "s3helper:", err)
		os.Exit(1)
	}
}

type bucket struct{ address *url.URL }

func (b bucket) run(command string, args []string) error {
	switch {
	case command == "proxy" && len(args) == 1:
		return http.ListenAndServe(args[0], newProxy(b.address.Host))
	case command == "put" && len(args) == 2:
		return b.putFile(args[0], args[1])
	case command == "put-tree" && len(args) == 2:
		return b.putTree(args[0], args[1])
	case command == "fill" && len(args) == 3:
		return b.fill(args[0], args[1], args[2])
	case command == "list" && len(args) == 1:
		return b.list(args[0])
	case command == "request" && len(args) >= 3:
		var body []byte
		if args[0] == http.MethodPut || args[0] == http.MethodPost {
			body, _ = io.ReadAll(os.Stdin)
		}
		return b.send(args[0], args[1], args[2], args[3:], bytes.NewReader(body), int64(len(body)), os.Stdout)
	}
	return fmt.Errorf("unknown command or wrong number of arguments: %s %q", command, args)
}

// send copies the response's body to output, or its headers for HEAD.
func (b bucket) send(method, key, query string, headers []string, body io.Reader, size int64, output io.Writer) error {
	address := *b.address
	if key != "" {
		address.Path += "/" + key
	}
	address.RawPath, address.RawQuery = escapePath(address.Path), query
	if size == 0 {
		body = nil
	}
	request, err := http.NewRequest(method, address.String(), body)
	if err != nil {
		return err
	}
	request.ContentLength = size
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ":")
		request.Header.Set(name, strings.TrimSpace(value))
	}
	sign(request)
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		text, _ := io.ReadAll(response.Body)
		if response.StatusCode == http.StatusInternalServerError {
			return fmt.Errorf("%s %s: %w %s", method, key, errInternal, text)
		}
		return fmt.Errorf("%s %s: %s %s", method, key, response.Status, text)
	}
	if method == http.MethodHead {
		return response.Header.Write(output)
	}
	_, err = io.Copy(output, response.Body)
	return err
}

// SeaweedFS fails some concurrent writes while it creates a volume.
func retrying(send func() error) error {
	err := send()
	for attempt := 0; attempt < 40 && errors.Is(err, errInternal); attempt++ {
		time.Sleep(500 * time.Millisecond)
		err = send()
	}
	return err
}

func (b bucket) putFile(key, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
		return retrying(func() error {
			return b.send(http.MethodPut, key, "", nil, io.NewSectionReader(file, 0, info.Size()), info.Size(), io.Discard)
		})
	}
	data, err := io.ReadAll(file)
	if err != nil {
		return err
	}
	return b.put(key, data)
}

func (b bucket) put(key string, data []byte) error {
	return retrying(func() error {
		return b.send(http.MethodPut, key, "", nil, bytes.NewReader(data), int64(len(data)), io.Discard)
	})
}

func (b bucket) putTree(prefix, top string) error {
	var names []string
	err := fs.WalkDir(os.DirFS(top), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		return err
	}
	return inParallel(len(names), func(i int) error { return b.putFile(prefix+names[i], filepath.Join(top, names[i])) })
}

func (b bucket) fill(prefix, countText, sizeText string) error {
	count, countErr := strconv.Atoi(countText)
	size, sizeErr := strconv.Atoi(sizeText)
	if err := errors.Join(countErr, sizeErr); err != nil {
		return err
	}
	return inParallel(count, func(i int) error {
		key := fmt.Sprintf("%sd%03d/f%06d", prefix, i/1000, i)
		return b.put(key, bytes.Repeat([]byte(key+"\n"), size/len(key)+1)[:size])
	})
}

func inParallel(count int, work func(int) error) error {
	var next atomic.Int64
	var workers sync.WaitGroup
	failures := make([]error, parallelPuts)
	for worker := range parallelPuts {
		workers.Go(func() {
			for failures[worker] == nil {
				i := int(next.Add(1)) - 1
				if i >= count {
					return
				}
				failures[worker] = work(i)
			}
		})
	}
	workers.Wait()
	return errors.Join(failures...)
}

func (b bucket) list(prefix string) error {
	query := url.Values{"list-type": {"2"}, "prefix": {prefix}}
	for {
		var text bytes.Buffer
		if err := b.send(http.MethodGet, "", encodeQuery(query), nil, nil, 0, &text); err != nil {
			return err
		}
		var page struct {
			Contents              []struct{ Key string }
			NextContinuationToken string
		}
		if err := xml.Unmarshal(text.Bytes(), &page); err != nil {
			return err
		}
		for _, object := range page.Contents {
			fmt.Println(object.Key)
		}
		if page.NextContinuationToken == "" {
			return nil
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
}
