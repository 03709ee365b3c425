package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// maxPrefixBytes leaves half of the 1,024 bytes of an S3 key to the names of objects.
const maxPrefixBytes = 512

// Open returns the storage at a destination, which is a directory or a URL of the form
//
//	s3://BUCKET/PREFIX?endpoint=URL&region=NAME&addressing=virtual&credentials=role
//
// of which only the bucket is required. Open sends no request.
//
//   - endpoint defaults to $AWS_ENDPOINT_URL_S3, then $AWS_ENDPOINT_URL, then the AWS profile's endpoint_url, then
//     Amazon S3. Amazon's dual-stack names are used if the endpoint is one, if $AWS_USE_DUALSTACK_ENDPOINT is true,
//     or if that is unset and the machine has only IPv6.
//   - region defaults to $AWS_REGION, then $AWS_DEFAULT_REGION, then the profile's. If the server answers that the
//     bucket is in another region, that one is used.
//   - addressing is virtual (BUCKET.HOST) or path (HOST/BUCKET). The default is virtual for Amazon,
//     Google and Alibaba, and path for other servers.
//   - credentials=role selects the IAM role of the instance or pod. By default, the keys come from
//     $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY, or else from the profile $AWS_PROFILE in ~/.aws, which
//     AWS's SDK reads. A profile whose credential_source is the instance or container needs credentials=role too.
func Open(destination string) (archive.Storage, error) {
	if !IsURL(destination) {
		if destination == "" {
			return nil, errors.New("the archive is empty, expected a directory or s3://BUCKET/PREFIX")
		}
		return archive.Dir(destination), nil
	}
	at, err := parseS3(destination)
	if err != nil {
		return nil, fmt.Errorf("the archive's URL: %w", err)
	}
	return newS3(at)
}

// IsURL reports whether a destination is meant as a URL. That includes "s3:/bucket", which would
// otherwise put the backups into a local directory named "s3:".
func IsURL(destination string) bool {
	return strings.Contains(destination, "://") || strings.HasPrefix(strings.ToLower(destination), "s3:")
}

// s3Location is a parsed s3:// URL.
type s3Location struct {
	// prefix is empty or ends in a slash.
	bucket, prefix string
	// host is the server's host or host:port. An empty region is looked up.
	host, region string
	plainHTTP    bool
	role         bool
	addressing   minio.BucketLookupType
}

// Location names the archive, whatever the credentials and the way to reach it; see [archive.Storage].
func (l s3Location) Location() string { return "s3://" + l.host + "/" + l.bucket + "/" + l.prefix }

var addressings = map[string]minio.BucketLookupType{"virtual": minio.BucketLookupDNS, "path": minio.BucketLookupPath}

// parseS3 parses an s3:// URL. Its errors don't quote the URL, which may contain a secret by mistake.
func parseS3(destination string) (s3Location, error) {
	u, err := url.Parse(destination)
	switch {
	case strings.Contains(destination, "@"):
		return s3Location{}, errors.New("expected no credentials, found an @: set AWS_ACCESS_KEY_ID and " +
			"AWS_SECRET_ACCESS_KEY instead, or write %40 for an @ in the prefix")
	case err != nil || u.Scheme != "s3" || u.Host == "" || u.Fragment != "":
		return s3Location{}, errors.New("expected s3://BUCKET/PREFIX; for a server other than Amazon's, " +
			"add ?endpoint=https://HOST:PORT")
	case u.Port() != "":
		return s3Location{}, errors.New("expected a bucket after s3://, found a host and a port: " +
			"write s3://BUCKET/PREFIX?endpoint=https://HOST:PORT")
	}
	at := s3Location{bucket: u.Host}
	if err := s3utils.CheckValidBucketName(at.bucket); err != nil {
		return at, err
	}
	if prefix := strings.Trim(u.Path, "/"); prefix != "" {
		if !fs.ValidPath(prefix) || prefix == "." || len(prefix) > maxPrefixBytes {
			return at, fmt.Errorf(`expected a prefix of at most %d bytes of UTF-8, without "//", "." and ".."`,
				maxPrefixBytes)
		}
		at.prefix = prefix + "/"
	}
	return at, at.setParameters(u.RawQuery)
}

func (at *s3Location) setParameters(rawQuery string) error {
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return errors.New("expected parameters of the form ?NAME=VALUE&NAME=VALUE")
	}
	for name, values := range query {
		switch {
		case name != "endpoint" && name != "region" && name != "addressing" && name != "credentials":
			return errors.New("found an unknown parameter, expected only endpoint, region, addressing and credentials")
		case len(values) != 1 || values[0] == "":
			return fmt.Errorf("expected exactly one value for the parameter %s", name)
		case name == "addressing" && addressings[values[0]] == minio.BucketLookupAuto:
			return errors.New("expected addressing=virtual or addressing=path")
		case name == "credentials" && values[0] != "role":
			return errors.New("expected credentials=role; keys belong in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
		}
	}
	at.addressing = addressings[query.Get("addressing")]
	at.role = query.Has("credentials")
	at.region = cmp.Or(query.Get("region"), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	endpoint := cmp.Or(query.Get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
	p, err := loadProfile(context.Background())
	if err != nil {
		if endpoint == "" { // The profile may name a server, whose backups must not go to Amazon instead.
			return err
		}
		p = new(profile) // It is an error once its keys are needed.
	}
	endpoint = cmp.Or(endpoint, p.s3Endpoint())
	if endpoint == "" {
		at.host = "s3.amazonaws.com"
		at.region = cmp.Or(at.region, p.Region)
		return nil
	}
	u, err := url.Parse(endpoint)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || u.User != nil ||
		strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return errors.New("expected an endpoint of the form https://HOST:PORT or http://HOST:PORT, " +
			"in the parameter endpoint, in $AWS_ENDPOINT_URL or in the AWS profile's endpoint_url")
	}
	if at.addressing == minio.BucketLookupDNS && net.ParseIP(u.Hostname()) != nil {
		return errors.New("addressing=virtual needs an endpoint with a host name, found an IP address")
	}
	at.host, at.plainHTTP = u.Host, u.Scheme == "http"
	at.region = cmp.Or(at.region, s3utils.GetRegionFromURL(*u), p.Region, "us-east-1")
	return nil
}
