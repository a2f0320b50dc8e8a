package store

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"

	"trainfs/bucket_agent/internal/config"
)

const (
	rereadCredentialsEvery = 10 * time.Second
	credentialsBytesMax    = 1 << 20
)

func credentialOptions(settings config.Bucket) ([]func(*awsconfig.LoadOptions) error, error) {
	var options []func(*awsconfig.LoadOptions) error
	if !settings.InstanceMetadata {
		options = append(options, awsconfig.WithEC2IMDSClientEnableState(imds.ClientDisabled))
	}
	switch {
	case settings.Anonymous:
		return append(options, awsconfig.WithCredentialsProvider(aws.AnonymousCredentials{})), nil
	case settings.CredentialsFile == "":
		return append(options, awsconfig.WithSharedConfigProfile(settings.Profile)), nil
	}
	provider := fileProvider{settings.CredentialsFile, cmp.Or(settings.Profile, "default")}
	_, err := provider.Retrieve(context.Background())
	return append(options, awsconfig.WithCredentialsProvider(provider),
		awsconfig.WithSharedConfigFiles([]string{os.DevNull}), awsconfig.WithSharedCredentialsFiles([]string{os.DevNull})), err
}

// fileProvider lets its credentials expire, so that a replaced file takes effect.
type fileProvider struct{ path, profile string }

func (p fileProvider) Retrieve(ctx context.Context) (aws.Credentials, error) {
	text, err := readCredentials(p.path)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("credentials-file: %w", err)
	}
	shared, err := awsconfig.LoadSharedConfigProfile(ctx, p.profile, func(o *awsconfig.LoadSharedConfigOptions) {
		o.CredentialsFiles, o.ConfigFiles = []string{p.path}, []string{os.DevNull}
	})
	if err != nil || !shared.Credentials.HasKeys() { // The SDK's error could quote the file.
		if mistake := formatMistake(text); mistake != "" {
			return aws.Credentials{}, fmt.Errorf("credentials-file: %s %s", p.path, mistake)
		}
		//lint:ignore ST1005 The dots stand for a value.
		return aws.Credentials{}, fmt.Errorf(
			"credentials-file: %s needs a line [%s], followed by aws_access_key_id = ... and aws_secret_access_key = ...", p.path, p.profile)
	}
	for _, value := range [][2]string{{"aws_access_key_id", shared.Credentials.AccessKeyID},
		{"aws_secret_access_key", shared.Credentials.SecretAccessKey}, {"aws_session_token", shared.Credentials.SessionToken}} {
		if strings.ContainsFunc(value[1], isStray) {
			return aws.Credentials{}, fmt.Errorf("credentials-file: %s: %s of [%s] has curly quotes, an invisible character "+
				"or an indented line after it; type it again on one line", p.path, value[0], p.profile)
		}
	}
	shared.Credentials.CanExpire, shared.Credentials.Expires = true, time.Now().Add(rereadCredentialsEvery)
	return shared.Credentials, nil
}

func readCredentials(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, credentialsBytesMax+1))
	if len(text) > credentialsBytesMax {
		err = fmt.Errorf("%s is larger than 1 MiB", path)
	}
	return string(text), err
}

// formatMistake explains why the SDK finds no keys in a file that looks right in an editor. It returns words that can follow the path.
func formatMistake(text string) string {
	switch {
	case strings.Contains(text, "\x00"):
		return "is UTF-16 or not text; save it as UTF-8"
	case strings.HasPrefix(text, "\uFEFF"):
		return "starts with a byte order mark; save it as UTF-8 without one"
	case strings.Contains(text, "\r") && !strings.Contains(text, "\n"):
		return "has only carriage returns between its lines; save it with Unix line ends"
	}
	return ""
}

// isStray finds what an editor or a web page adds to a key. The server would only say that the signature is wrong.
func isStray(r rune) bool { return !unicode.IsPrint(r) || unicode.In(r, unicode.Pi, unicode.Pf) }

// signer starts over for a new secret. The SDK's caches its key by the access key ID alone, and would miss a corrected secret.
type signer struct {
	mutex  sync.Mutex
	secret string
	inner  *v4.Signer
}

func (s *signer) SignHTTP(ctx context.Context, credentials aws.Credentials, request *http.Request, payloadHash, service, region string,
	now time.Time, options ...func(*v4.SignerOptions)) error {
	s.mutex.Lock()
	if s.inner == nil || s.secret != credentials.SecretAccessKey {
		s.secret, s.inner = credentials.SecretAccessKey, v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	}
	inner := s.inner
	s.mutex.Unlock()
	// Google Cloud Storage and some proxies rewrite this header before the signature is checked.
	if encoding := request.Header.Get(acceptEncoding); encoding != "" {
		request.Header.Del(acceptEncoding)
		defer request.Header.Set(acceptEncoding, encoding)
	}
	return inner.SignHTTP(ctx, credentials, request, payloadHash, service, region, now, options...)
}

// markedProvider lets classify tell a lack of credentials from a failed request to the bucket.
type markedProvider struct{ inner aws.CredentialsProvider }

type credentialsError struct{ cause error }

func (e credentialsError) Error() string { return e.cause.Error() }

func (p markedProvider) Retrieve(ctx context.Context) (aws.Credentials, error) {
	credentials, err := p.inner.Retrieve(ctx)
	if err != nil {
		return credentials, credentialsError{err}
	}
	return credentials, nil
}
