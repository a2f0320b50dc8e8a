package store

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"syscall"

	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

type Reason string

const (
	Unavailable   Reason = "unavailable" // unreachable or throttling: the only reason to try again
	Denied        Reason = "denied"
	Misconfigured Reason = "misconfigured" // no such bucket, another region, a bad certificate
	Missing       Reason = "missing"
	Changed       Reason = "changed" // a condition has failed
	Archived      Reason = "archived"
	Unsupported   Reason = "unsupported"
	Corrupt       Reason = "corrupt" // A download does not match its checksum.
	Other         Reason = "other"
)

var errnos = map[Reason]syscall.Errno{Unavailable: syscall.EHOSTUNREACH, Denied: syscall.EACCES, Misconfigured: syscall.EINVAL,
	Missing: syscall.ENOENT, Changed: syscall.EIO, Archived: syscall.EIO, Unsupported: syscall.EIO, Corrupt: syscall.EBADMSG, Other: syscall.EIO}

// ErrCorrupt lets errors.Is find an Error with the reason Corrupt.
var ErrCorrupt = errors.New("checksum mismatch")

// Error is a failure of the bucket. Its message names the bucket and the key. It does not wrap its
// errno, so that errors.Is finds only those of the file system.
type Error struct {
	Reason      Reason
	Message     string
	isTemporary bool            // The server throttles, or a token has expired.
	retired     <-chan struct{} // See Bucket.Retire.
}

func (e *Error) Error() string        { return e.Message }
func (e *Error) Errno() syscall.Errno { return errnos[e.Reason] }
func (e *Error) Is(target error) bool { return target == ErrCorrupt && e.Reason == Corrupt }

func Is(err error, reason Reason) bool {
	failure, found := errors.AsType[*Error](err)
	return found && failure.Reason == reason
}

func (b *Bucket) failure(reason Reason, key, format string, args ...any) *Error {
	return &Error{Reason: reason, Message: b.Describe(key) + ": " + fmt.Sprintf(format, args...), retired: b.retired}
}

func (b *Bucket) temporary(key, format string, args ...any) *Error {
	failure := b.failure(Unavailable, key, format, args...)
	failure.isTemporary = true
	return failure
}

func (b *Bucket) changed(key string) *Error {
	return b.failure(Changed, key, "the object has changed since it was imported, or was deleted; run tfs bucket refresh")
}

// Server names the endpoint for a message.
func (b *Bucket) Server() string { return cmp.Or(b.Endpoint, "S3 in "+b.Region) }

func (b *Bucket) classify(key string, err error) *Error {
	if failure, found := errors.AsType[*Error](err); found {
		return failure
	}
	if err == errStalled {
		return b.failure(Unavailable, key, "%s sent nothing for %v", b.Server(), b.Timeout)
	}
	if lack, found := errors.AsType[credentialsError](err); found {
		return b.classifyCredentials(key, lack.cause)
	}
	if response, found := errors.AsType[*smithyhttp.ResponseError](err); found && response.Response.Response != nil &&
		response.HTTPStatusCode() >= 300 {
		return b.classifyResponse(key, response)
	}
	if send, found := errors.AsType[*url.Error](err); found {
		err = send.Err
	}
	if _, found := errors.AsType[*tls.CertificateVerificationError](err); found {
		return b.failure(Misconfigured, key, "%s: %v; name its authority with ca-file", b.Server(), err)
	}
	if errors.Is(err, http.ErrSchemeMismatch) {
		return b.failure(Misconfigured, key, "%s does not use TLS; start the endpoint with http://", b.Server())
	}
	return b.failure(Unavailable, key, "cannot reach %s: %v", b.Server(), err)
}

// A service that hands out credentials can be down for a moment, and so can a file be while it is rewritten.
func (b *Bucket) classifyCredentials(key string, err error) *Error {
	if !b.InstanceMetadata && strings.Contains(err.Error(), "EC2 IMDS") {
		return b.failure(Denied, key, "there are no credentials; set credentials-file, instance-metadata = true or anonymous = true")
	}
	return b.failure(Unavailable, key, "cannot get credentials: %v", err)
}

func (b *Bucket) classifyResponse(key string, response *smithyhttp.ResponseError) *Error {
	status, code := response.HTTPStatusCode(), ""
	detail := fmt.Sprintf("HTTP %d", status)
	if api, found := errors.AsType[smithy.APIError](response); found {
		code = api.ErrorCode()
		detail = fmt.Sprintf("%s %s: %.300s", detail, code, api.ErrorMessage())
	}
	region := response.Response.Header.Get("X-Amz-Bucket-Region")
	switch {
	case region != "" && region != b.Region && (status == http.StatusMovedPermanently || status == http.StatusBadRequest):
		return b.failure(Misconfigured, key, "the bucket is in the region %s, not %s; set region = %[1]q", region, b.Region)
	case status == http.StatusMovedPermanently || code == "AuthorizationHeaderMalformed":
		return b.failure(Misconfigured, key, "the bucket is not in the region %s; check region and endpoint (%s)", b.Region, detail)
	case code == "NoSuchBucket":
		return b.failure(Misconfigured, key, "the bucket %s does not exist at %s; check url (%s)", b.S3Bucket, b.Server(), code)
	case code == "InvalidObjectState":
		return b.failure(Archived, key, "the object is archived; restore it in S3 first (%s)", code)
	case status == http.StatusNotImplemented:
		return b.failure(Unsupported, key, "%s does not support the request (%s)", b.Server(), detail)
	case code == "SlowDown" || status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable:
		return b.temporary(key, "%s throttles requests (%s)", b.Server(), detail)
	case code == "ExpiredToken" || code == "TokenRefreshRequired":
		return b.temporary(key, "the session token has expired; renew it in %s (%s)", cmp.Or(b.CredentialsFile, "the agent's environment"), code)
	case status >= 500 || status == http.StatusRequestTimeout || code == "RequestTimeout" ||
		code == "RequestTimeTooSkewed" || code == "ConditionalRequestConflict":
		return b.failure(Unavailable, key, "%s has failed (%s)", b.Server(), detail)
	case code == "InvalidAccessKeyId" || code == "SignatureDoesNotMatch" || code == "InvalidToken":
		return b.failure(Denied, key, "the credentials are wrong; check %s (%s)", cmp.Or(b.CredentialsFile, "the agent's environment"), code)
	case status == http.StatusForbidden || status == http.StatusUnauthorized:
		return b.failure(Denied, key, "access is denied; check the credentials and the bucket's policy, and whether it needs requester-pays (%s)", detail)
	case status == http.StatusNotFound:
		return b.failure(Missing, key, "the object or its version no longer exists; run tfs bucket refresh")
	case status == http.StatusPreconditionFailed || status == http.StatusRequestedRangeNotSatisfiable:
		return b.changed(key)
	}
	return b.failure(Other, key, "the request was refused (%s)", detail)
}
