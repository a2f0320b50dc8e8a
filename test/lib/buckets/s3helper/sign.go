package main

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
)

// It uses no HTTP proxy of the environment.
var transport = &http.Transport{MaxIdleConnsPerHost: 1024, DisableCompression: true}

func escapePath(path string) string {
	return strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(path))
}

func encodeQuery(query url.Values) string { return strings.ReplaceAll(query.Encode(), "+", "%20") }

// The defaults are those of test/lib/backup/s3.sh.
var accessKey, secretKey = cmp.Or(os.Getenv("TRAINFS_S3_ID"), "id"), cmp.Or(os.Getenv("TRAINFS_S3_SECRET"), "secret")

// sign adds a signature of version 4.
func sign(request *http.Request) {
	now := time.Now().UTC().Format("20060102T150405Z")
	request.Header.Set("X-Amz-Date", now)
	if request.Header.Get("X-Amz-Content-Sha256") == "" {
		request.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	}
	names := []string{"host"}
	for name := range request.Header {
		if strings.HasPrefix(name, "X-Amz-") {
			names = append(names, strings.ToLower(name))
		}
	}
	slices.Sort(names)
	lines := []string{request.Method, escapePath(request.URL.Path), encodeQuery(request.URL.Query()), "host:" + request.Host}
	for _, name := range names[1:] {
		lines = append(lines, name+":"+request.Header.Get(name))
	}
	signed := strings.Join(names, ";")
	lines = append(lines, "", signed, request.Header.Get("X-Amz-Content-Sha256"))

	scope := now[:8] + "/us-east-1/s3/aws4_request"
	text := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", now, scope, sha256.Sum256([]byte(strings.Join(lines, "\n"))))
	key := []byte("AWS4" + secretKey)
	for _, part := range append(strings.Split(scope, "/"), text) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	request.Header.Set("Authorization", fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x", accessKey, scope, signed, key))
}
