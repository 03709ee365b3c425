package remote

import (
	"bytes"
	"context"
	"crypto/fips140"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ledgerkv/ledgerkv/internal/base/throttle"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// S3 accepts up to 5 GB in one PUT. No file needs a multipart upload, so the limits on parts don't
// apply, and an interrupted run leaves no invisible parts to pay for.
const _ = uint64(5e9 - archive.MaxFileBytes)

const (
	// requestAttempts is how often the client sends a request after network errors, throttling and
	// server errors. It backs off for up to a second in between.
	requestAttempts = 10
	// bodyAttempts is how often a call is made if a response breaks off, which the client doesn't retry.
	bodyAttempts = 3
	// headerTimeout is how long a server may take to begin its response, before the request is retried.
	headerTimeout = 20 * time.Second
	// stallTimeout ends a call that has not transferred a file, or a page of a listing, in that time.
	stallTimeout = 5 * time.Minute
)

var errStalled = fmt.Errorf("the server did not complete the request within %v", stallTimeout)

// s3 is an archive.Storage below a prefix of a bucket.
type s3 struct {
	s3Location
	transport *http.Transport
	// local are the addresses of this machine.
	local []net.Addr
	// core is replaced when the server names the bucket's region.
	core atomic.Pointer[minio.Core]
}

func newS3(at s3Location) (archive.Storage, error) {
	// A node should refuse to start, rather than run without backups.
	if secret := environmentKeys().SecretAccessKey; secret != "" && !at.role {
		if err := checkSecret(secret); err != nil {
			return nil, err
		}
	}
	transport, err := minio.DefaultTransport(!at.plainHTTP)
	if err != nil {
		return nil, err
	}
	transport.ResponseHeaderTimeout = headerTimeout
	local, _ := net.InterfaceAddrs() // Without them, IPv4 is assumed.
	s := &s3{s3Location: at, transport: transport, local: local}
	if err := s.useRegion(at.region); err != nil {
		return nil, err
	}
	return s, nil
}

// useRegion sets the region of later requests.
func (s *s3) useRegion(region string) error {
	core, err := minio.NewCore(s.host, &minio.Options{
		Creds: newCredentials(s.role, region), Secure: !s.plainHTTP, Region: region, BucketLookup: s.addressing,
		Transport: reportingRefusals{s.transport}, MaxRetries: requestAttempts,
	})
	if err != nil {
		return fmt.Errorf("the S3 endpoint: %w", err)
	}
	core.SetS3EnableDualstack(usesDualStack(s.host, s.local))
	s.core.Store(core)
	return nil
}

// redirectedTo returns the bucket's region if err says that a request was for another one, or else "".
// The client follows such an answer only if it has no region, but $AWS_REGION is usually that of the
// machine, and backups are often kept elsewhere.
func redirectedTo(err error) string {
	response, _ := errors.AsType[minio.ErrorResponse](err)
	switch response.Code {
	case "PermanentRedirect", "IllegalLocationConstraintException", minio.AuthorizationHeaderMalformed,
		minio.InvalidRegion:
		return response.Region
	}
	return ""
}

// Put implements archive.Storage. The server verifies the checksums before it stores the object.
func (s *s3) Put(ctx context.Context, name string, data []byte) error {
	// The HTTP transport may still read a request's body after the call has returned.
	data = bytes.Clone(data)
	sha256Sum := sha256.Sum256(data)
	// This option turns off the chunked signature, which some servers lack. The payload is still signed.
	opts := minio.PutObjectOptions{DisableContentSha256: true}
	// A bucket with Object Lock requires one of these two checksums. More servers know MD5, but strict FIPS mode panics.
	var contentMD5 string
	if fips140.Enforced() {
		opts.UserMetadata = map[string]string{minio.ChecksumSHA256.Key(): base64.StdEncoding.EncodeToString(sha256Sum[:])}
	} else {
		md5Sum := md5.Sum(data)
		contentMD5 = base64.StdEncoding.EncodeToString(md5Sum[:])
	}
	return s.call(ctx, func(ctx context.Context, _ func()) error {
		_, err := s.core.Load().PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(data), int64(len(data)),
			contentMD5, hex.EncodeToString(sha256Sum[:]), opts)
		return err
	})
}

// Get implements archive.Storage.
func (s *s3) Get(ctx context.Context, name string) (data []byte, err error) {
	err = s.call(ctx, func(ctx context.Context, _ func()) error {
		body, info, _, err := s.core.Load().GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
		if err != nil {
			return err
		}
		defer body.Close()
		buffer := bytes.NewBuffer(make([]byte, 0, min(max(info.Size, 0), archive.MaxFileBytes)+bytes.MinRead))
		if _, err := buffer.ReadFrom(io.LimitReader(body, archive.MaxFileBytes+1)); err != nil {
			return brokenResponse{err}
		}
		data = buffer.Bytes()
		return nil
	})
	return data, err
}

// List implements archive.Storage. The client follows the continuation tokens of a paged listing.
func (s *s3) List(ctx context.Context, dir string) ([]string, error) {
	if dir == "." { // S3 has no cache to refresh.
		return nil, nil
	}
	sizes, err := s.Sizes(ctx, dir)
	return slices.Sorted(maps.Keys(sizes)), err
}

// Sizes implements archive.Sizer.
func (s *s3) Sizes(ctx context.Context, dir string) (sizes map[string]int64, err error) {
	opts := minio.ListObjectsOptions{Prefix: s.prefix + dir + "/", Recursive: true, FetchOwner: new(false)}
	err = s.call(ctx, func(ctx context.Context, progress func()) error {
		sizes = map[string]int64{}
		for object := range s.core.Load().Client.ListObjectsIter(ctx, s.bucket, opts) {
			if object.Err != nil {
				return markBroken(object.Err)
			}
			progress()
			throttle.Progress(ctx)
			// Some tools create empty objects for directories.
			if strings.HasPrefix(object.Key, opts.Prefix) && !strings.HasSuffix(object.Key, "/") {
				sizes[object.Key[len(s.prefix):]] = object.Size
			}
		}
		return ctx.Err() // the iterator ends without an error if ctx is done
	})
	if err != nil {
		return nil, err
	}
	return sizes, nil
}

// Delete implements archive.Storage.
func (s *s3) Delete(ctx context.Context, name string) error {
	err := s.call(ctx, func(ctx context.Context, _ func()) error {
		return s.core.Load().RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// brokenResponse is an error in the body of a successful response.
type brokenResponse struct{ error }

// markBroken marks the error of a listing if it occurred while the response was read.
func markBroken(err error) error {
	_, request := errors.AsType[*url.Error](err)
	_, network := errors.AsType[net.Error](err)
	if !request && (network || errors.Is(err, io.ErrUnexpectedEOF)) {
		return brokenResponse{err}
	}
	return err
}

// call runs one operation, and repeats it after a brokenResponse or in the bucket's real region. The
// operation is canceled if it doesn't finish or call progress within stallTimeout.
func (s *s3) call(ctx context.Context, operation func(ctx context.Context, progress func()) error) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(stallTimeout, func() { cancel(errStalled) })
	defer timer.Stop()
	for range bodyAttempts {
		err = operation(ctx, func() { timer.Reset(stallTimeout) })
		if region := redirectedTo(err); region != "" {
			if err := s.useRegion(region); err != nil {
				return err
			}
			continue
		}
		if _, broken := errors.AsType[brokenResponse](err); !broken {
			break
		}
	}
	response, refused := errors.AsType[minio.ErrorResponse](err)
	switch {
	case err == nil:
		return nil
	case errors.Is(context.Cause(ctx), errStalled):
		err = errStalled
	case ctx.Err() != nil:
		err = ctx.Err()
	case response.Code == minio.NoSuchKey:
		err = fs.ErrNotExist
	case response.Code == "ExpiredToken":
		err = fmt.Errorf("the AWS login has expired; log in again, or renew AWS_SESSION_TOKEN: %w", err)
	case response.Code == "AccessDenied":
		err = fmt.Errorf("%s (status %d): %w (%w)", response.Code, response.StatusCode, err, fs.ErrPermission)
	case refused:
		err = fmt.Errorf("%s (status %d): %w", response.Code, response.StatusCode, err)
	}
	return fmt.Errorf("bucket %s at %s: %w", s.bucket, s.host, err)
}
