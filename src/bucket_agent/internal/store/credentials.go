package store

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"

	"trainfs/bucket_agent/internal/config"
)

const rereadCredentialsEvery = 10 * time.Second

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
	file, err := os.Open(p.path)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("credentials-file: %w", err)
	}
	file.Close()
	shared, err := awsconfig.LoadSharedConfigProfile(ctx, p.profile, func(o *awsconfig.LoadSharedConfigOptions) {
		o.CredentialsFiles, o.ConfigFiles = []string{p.path}, []string{os.DevNull}
	})
	if err != nil || !shared.Credentials.HasKeys() { // The SDK's error could quote the file.
		//lint:ignore ST1005 The dots stand for a value.
		return aws.Credentials{}, fmt.Errorf(
			"credentials-file: %s needs a line [%s], followed by aws_access_key_id = ... and aws_secret_access_key = ...", p.path, p.profile)
	}
	shared.Credentials.CanExpire, shared.Credentials.Expires = true, time.Now().Add(rereadCredentialsEvery)
	return shared.Credentials, nil
}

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
